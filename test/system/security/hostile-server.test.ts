import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { dial } from '#sdk/index.ts'
import type { HostPort } from '#std/host-port.ts'
import { encodeRaw, OP } from '../../conformance/raw-frame.ts'
import { answerHead, RawPeer } from '../../conformance/raw-peer.ts'
import { ENDPOINT, startAgent } from '../../support/piko/piko.ts'
import { endAt, startForward } from '../../support/piko/tcp.ts'

/** Agents, SDK programs and forwards at a server that floods them with empty frames. */

const EMPTY = Buffer.of()
const FLOODS = [
  { name: 'pings', opening: [], frame: { opcode: OP.ping, payload: EMPTY } },
  { name: 'pongs', opening: [], frame: { opcode: OP.pong, payload: Buffer.alloc(125) } },
  {
    name: 'empty continuations',
    opening: [{ opcode: OP.binary, payload: EMPTY, fin: false }],
    frame: { opcode: OP.continuation, payload: EMPTY, fin: false },
  },
] as const

/** Accepts every WebSocket and floods it; tells how each of its connections ended. */
async function floodingServer({ opening, frame }: (typeof FLOODS)[number]) {
  const sockets: Socket[] = []
  const flood = async (socket: Socket): Promise<void> => {
    sockets.push(socket)
    const request = await new RawPeer(socket, undefined).head()
    // More than is taken in a second, on a machine of any speed.
    const frames = Array.from({ length: 40_000 }, () => frame)
    const encoded = [...opening, ...frames].map((one) => encodeRaw(one))
    socket.write(Buffer.concat([Buffer.from(answerHead(request)), ...encoded]))
  }
  const server = createServer((socket) => void flood(socket))
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  const { port } = server.address() as AddressInfo
  const address: HostPort = { host: '127.0.0.1', port }
  return { address, url: `http://127.0.0.1:${port}` }
}

test.each(FLOODS)('an agent disconnects from a server that floods it with $name', async (flood) => {
  const { address } = await floodingServer(flood)
  const { log } = await startAgent(address, { port: 1 })
  const { reason } = await log.entry('disconnected', () => true)
  expect(reason).toContain('too many frames that carry no data')
})

test.each(FLOODS)(
  'an SDK connection is reset when the server floods it with $name',
  async (flood) => {
    const { url } = await floodingServer(flood)
    const socket = await dial(ENDPOINT, { url })
    const [error] = await once(socket, 'error')
    expect(error).toMatchObject({ name: 'PikoError', code: 'reset' })
  },
)

test.each(FLOODS)(
  'piko forward resets its client when the server floods it with $name',
  async (flood) => {
    const { address } = await floodingServer(flood)
    const forward = await startForward(address)
    expect(await endAt(forward.address)).toBe('reset')
  },
)
