import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { loadLibc } from '#io/memory/libc.ts'
import { SERVICE_UNSENT_BYTES_MAX, SocketBuffers } from '#io/memory/socket-buffers.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'

const hasFfi = process.platform === 'linux' && Number.parseInt(process.versions.node, 10) >= 26
skipTestsIf(hasFfi ? undefined : 'node:ffi needs Node 26 on Linux')

test('SocketBuffers: the kernel applies both limits to a loopback connection', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  const libc = loadLibc()
  const readLimits = async (peerCount, unsentBytesMax) => {
    const socket = connect(server.address().port, '127.0.0.1')
    await once(socket, 'connect')
    new SocketBuffers(libc, { limitBytes: 2 ** 28, peerCount }).limitBoth(socket, unsentBytesMax)
    const [unsent, receive] = [new Uint32Array(1), new Uint32Array(1)]
    libc.getSocketOption(socket._handle.fd, 6, 25, unsent)
    libc.getSocketOption(socket._handle.fd, 1, 8, receive)
    socket.destroy()
    return [...unsent, ...receive]
  }
  // A handshake that the scheduler interrupts can look distant.
  await expect.poll(async () => readLimits(1_000)).toEqual([32 * 1024, 96 * 1024])
  expect((await readLimits(1))[0]).toBe(1024 * 1024)
  expect((await readLimits(1, SERVICE_UNSENT_BYTES_MAX))[0]).toBe(128 * 1024)
})
