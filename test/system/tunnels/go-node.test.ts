import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { UNKNOWN_CLIENT_HEADER } from '#core/first-bytes/proxy-header.ts'
import { MuxConnection, MuxSharedState } from '#io/mux/mux-connection.ts'
import { acceptWebSocket } from '#io/websocket/accept.ts'
import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'
import { Recorder } from '../../support/fakes/yamux-world.ts'
import { startAgent, startTcpAgent } from '../../support/piko/piko.ts'
import { RawService } from '../../support/http/raw-service.ts'
import type { HostPort } from '#std/host-port.ts'

/** Agents at a node of the Go Piko, which names itself in nothing and knows no half-close. */

const CONFIG = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: false } as const

/** Takes one tunnel; the test opens the streams. */
async function deployedNode(named = false) {
  const server = createServer()
  const headers = named ? { 'x-piko-node': 'n1' } : {}
  const tunnel = new Promise<MuxConnection>((resolve) => {
    server.on('upgrade', (request, socket, head) => {
      acceptWebSocket(request, { socket, head, headers }, (transport) => {
        const owner = { onStreamAccepted() {}, peerGoAway() {}, closed() {} }
        resolve(
          new MuxConnection(transport, owner, { runtime: new MuxSharedState(), config: CONFIG }),
        )
      })
    })
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  onTestFinished(async () => {
    server.close()
    server.closeAllConnections()
    ;(await tunnel).close(GoAwayCode.normal, new YamuxError('closed'))
  })
  return { at: { host: '127.0.0.1', port: (server.address() as AddressInfo).port }, tunnel }
}

type StartAgent = (upstream: HostPort, service: { readonly port: number }) => Promise<unknown>

async function connection(start: StartAgent, hello: string, named = false) {
  const service = await RawService.start()
  onTestFinished(async () => service.close())
  const { at, tunnel } = await deployedNode(named)
  await start(at, service)
  const recorder = new Recorder()
  const stream = (await tunnel).open(recorder)
  if (stream === undefined) throw new Error('no stream')
  stream.write(Buffer.from(hello))
  return { stream, recorder, peer: await service.connection() }
}

test('a PROXY protocol service gets a header even though a Go Piko node sends no client address', async () => {
  const start: StartAgent = async (at, service) =>
    startTcpAgent(at, service, { flags: ['--proxy-protocol', 'v2'] })
  const { peer } = await connection(start, 'hello')
  expect(await peer.bytes(16)).toEqual(Buffer.from(UNKNOWN_CLIENT_HEADER))
  expect(await peer.until('hello')).toBe('hello')
})

test("with a Go Piko node, a TCP client's close fully closes the service connection", async () => {
  const { stream, recorder, peer } = await connection(startTcpAgent, 'last words')
  stream.end()
  expect(await peer.rest()).toBe('last words')
  await expect.poll(() => recorder.events).toContain('end')
  expect(stream.isClosed).toBe(true)
  // The service has not ended its side: what it still says is refused.
  await expect.poll(() => (peer.send('x'), peer.socket.destroyed)).toBe(true)
})

test("with a Go Piko node, a service's half-close closes both directions", async () => {
  const { stream, recorder, peer } = await connection(startTcpAgent, 'hello')
  await peer.until('hello')
  peer.send('bye')
  peer.finish()
  await expect.poll(() => recorder.events).toEqual(['data bye', 'end'])
  stream.end()
  expect(await peer.ending()).toBe('end')
  await expect.poll(() => peer.socket.destroyed).toBe(true)
})

test("with a Go Piko node, a client's close of an upgraded connection closes both directions", async () => {
  const upgrade = 'GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\n'
  const { stream, recorder, peer } = await connection(startAgent, upgrade)
  await peer.head()
  peer.send('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: chat\r\n\r\nhello')
  await expect.poll(() => recorder.events.length).toBeGreaterThan(0)
  stream.end()
  await peer.ending()
  await expect.poll(() => recorder.events).toContain('end')
})

test('with a node that supports half-close, each direction closes independently', async () => {
  const { stream, recorder, peer } = await connection(startTcpAgent, 'a question', true)
  stream.end()
  expect(await peer.rest()).toBe('a question')
  peer.send('an answer')
  await expect.poll(() => recorder.events).toEqual(['data an answer'])
  peer.finish()
  await expect.poll(() => recorder.events).toEqual(['data an answer', 'end'])
})
