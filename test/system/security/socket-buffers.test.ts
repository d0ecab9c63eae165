import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { loadLibc, SO_RCVBUF, SOL_SOCKET } from '#io/memory/libc.ts'
import { SERVICE_UNSENT_BYTES_MAX, SocketBuffers } from '#io/memory/socket-buffers.ts'
import { skipTestsIf } from '../../support/runner/skip-tests-if.ts'

const ffi = process.platform === 'linux' ? process.getBuiltinModule('node:ffi') : undefined
skipTestsIf(ffi === undefined ? 'node:ffi needs Node 26.9 on Linux' : undefined)

/** Loads libc from a `node:ffi` in which `change` has replaced some functions. */
function loadChangedLibc(change) {
  const dlopen = (path, signatures) => {
    const { functions } = ffi.dlopen(path, signatures)
    return { functions: { ...functions, ...change(functions) } }
  }
  const spy = vi.spyOn(process, 'getBuiltinModule').mockReturnValue({ dlopen })
  const libc = loadLibc()
  spy.mockRestore()
  return libc
}

/** A namespace cannot lower `rmem_max`, so this applies the kernel's cap before the call. */
const withRmemMax = (rmemMax) =>
  loadChangedLibc(({ setsockopt }) => ({
    setsockopt: (fd, level, name, value, length) =>
      setsockopt(fd, level, name, value.fill(Math.min(value[0], rmemMax)), length),
  }))

function readReceiveBytes(libc, socket) {
  const value = new Uint32Array(1)
  libc.getSocketOption(socket._handle.fd, SOL_SOCKET, SO_RCVBUF, value)
  return value[0]
}

/** Returns a socket that has received data until Linux grew its buffer. */
async function connectGrown(libc) {
  const server = createServer((peer) => peer.on('error', () => {}).pipe(peer))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const socket = connect(server.address().port, '127.0.0.1')
  onTestFinished(() => {
    socket.destroy()
    server.close()
  })
  await once(socket, 'connect')
  while (readReceiveBytes(libc, socket) <= libc.receiveBufferBytes.initial) {
    socket.write(Buffer.alloc(60_000))
    while (socket.bytesRead < socket.bytesWritten) await once(socket, 'data')
  }
  return socket
}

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

test.each([
  { title: 'keeps its size', rmemMax: 2 ** 29 },
  { title: 'is left alone if rmem_max is too low to keep its size', rmemMax: 64 * 1024 },
])('SocketBuffers: a receive buffer that has grown $title', async ({ rmemMax }) => {
  const libc = withRmemMax(rmemMax)
  const socket = await connectGrown(libc)
  const grownBytes = readReceiveBytes(libc, socket)
  const setOption = vi.spyOn(libc, 'setSocketOption')
  new SocketBuffers(libc, { limitBytes: 2 ** 28, peerCount: 1_000 }).limitBoth(socket)
  const isLimited = setOption.mock.calls.some(([, , name]) => name === SO_RCVBUF)
  expect(isLimited).toBe(grownBytes <= libc.receiveBufferBytes.max)
  expect(readReceiveBytes(libc, socket) - grownBytes).toBeOneOf([0, 1])
})

test('loadLibc: finds the largest receive buffer that rmem_max allows', () => {
  expect(withRmemMax(64 * 1024).receiveBufferBytes.max).toBe(128 * 1024)
})

const refuseArguments = () => {
  throw new TypeError('invalid argument')
}

test.each([
  ['socket throws', { socket: refuseArguments }],
  ['socket returns nothing', { socket: () => {} }],
  ['setsockopt throws', { setsockopt: refuseArguments }],
  ['setsockopt has no effect', { setsockopt: () => 0 }],
  ['getsockopt throws', { getsockopt: refuseArguments }],
  ['getsockopt does not fill its buffer', { getsockopt: () => 0 }],
  ['malloc_trim throws', { malloc_trim: refuseArguments }],
])('loadLibc: turns the calls off if %s', (_, functions) => {
  expect(loadChangedLibc(() => functions)).toBeUndefined()
})
