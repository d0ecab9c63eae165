import { once } from 'node:events'
import { createServer } from 'node:http'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { formatHostPort, type HostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { startMember, startNodeProcess } from '../../support/piko/cluster.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { connectHttp2, headOf, openStream } from '../../support/http2/http2-client.ts'
import {
  dialPort,
  ENDPOINT,
  startAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'

const key = makeSigningKey('ES256')
const KEYED = ['--proxy.auth.ecdsa-public-key', key.verifier]
const FLAGS = [...KEYED, '--cluster.secret', 's'.repeat(32), '--proxy.http2.websocket=true']

/** A service that echoes the messages of WebSockets. */
async function startEcho() {
  const server = createServer().listen(0, '127.0.0.1')
  const sockets = new WebSocketServer({ server })
  sockets.on('connection', (socket) => {
    socket.on('error', () => {}).on('message', (data) => socket.send(data))
  })
  await once(server, 'listening')
  onTestFinished(() => void server.close())
  return { port: (server.address() as HostPort).port, sockets }
}

/** Opens a WebSocket as soon as the node knows the endpoint. */
async function open({ port }: HostPort, token: string, path = '/'): Promise<WebSocket> {
  const headers = { authorization: `Bearer ${token}`, 'x-piko-endpoint': ENDPOINT }
  let socket!: WebSocket
  await eventually(async () => {
    socket = new WebSocket(`ws://127.0.0.1:${port}${path}`, { headers })
    await once(socket, 'open')
  })
  onTestFinished(() => socket.terminate())
  return socket.on('error', () => {})
}

test(
  "piko token revoke closes and counts the subject's connections on all nodes and workers",
  { tags: 'slow' },
  async () => {
    const echo = await startEcho()
    const pool = await startNodeProcess('n1', [...FLAGS, '--workers=2'])
    const single = await startMember('n2', [
      ...FLAGS,
      '--cluster.join',
      formatHostPort(pool.gossip),
    ])
    await startAgent(single.addresses.upstream, echo)
    await startTcpAgent(single.addresses.upstream, echo, { endpointId: 'db' })
    const token = await signToken(key, { sub: 'eve' })
    const ends: Promise<unknown>[] = []
    for (const proxy of [pool.proxy, pool.proxy, single.addresses.proxy]) {
      for (const path of ['/', '/_piko/v1/tcp/db']) {
        const socket = await open(proxy, token, path)
        ends.push(new Promise((resolve) => socket.once('close', resolve)))
      }
    }
    const session = await connectHttp2(single.addresses.proxy)
    await eventually(() => expect(session.remoteSettings.enableConnectProtocol).toBe(true))
    const stream = openStream(session, {
      ':method': 'CONNECT',
      ':protocol': 'websocket',
      ':scheme': 'http',
      ':path': '/',
      'sec-websocket-version': '13',
      authorization: `Bearer ${token}`,
    })
    expect((await headOf(stream))[':status']).toBe(200)
    ends.push(new Promise((resolve) => stream.resume().once('close', resolve)))
    const other = await open(pool.proxy, await signToken(key, { sub: 'bob' }))

    const revoke = async (): Promise<unknown> => {
      const { stdout } = await runPiko(`token revoke --sub eve ${atNode(single)} --output json`)
      return JSON.parse(stdout)
    }
    const written = { id: 'sub:eve', durable: false, tunnels: 0, streams: 0 }
    expect(await revoke()).toMatchObject({ ...written, tcp_connections: 3, websockets: 4 })
    await Promise.all(ends)
    await eventually(() => expect(echo.sockets.clients.size).toBe(1))
    other.send('here')
    expect(String((await once(other, 'message'))[0])).toBe('here')
    expect(session.closed || session.destroyed).toBe(false)
    expect(await revoke()).toMatchObject({ ...written, tcp_connections: 0, websockets: 0 })
  },
)

test.each([
  ['revokeTokens', { body: { sub: 'eve' } }, '401: revoked token', 'unauthorized'],
  ['blockEndpoint', { params: { id: ENDPOINT } }, /^403: [^;]*blocked[^;]*$/, 'rejected'],
])(
  'piko forward logs why its dial was rejected after %s',
  async (operation, call, reason, code) => {
    const node = await startServer(KEYED)
    await new ApiClient(node).get(operation, call)
    const flags = ['--connect.token', await signToken(key, { sub: 'eve' })]
    const { address, log } = await startForward(node.addresses.proxy, { flags })
    await (await dialPort(address)).ending()
    const logged = await log.entry('failed to dial endpoint', () => true)
    expect(logged).toMatchObject({ reason: expect.stringMatching(reason), code })
  },
)

test("a revocation's expiry is extended by the token leeway", async () => {
  const api = new ApiClient(await startServer([...KEYED, '--proxy.auth.leeway', '1m']))
  await api.get('revokeTokens', { body: { sub: 'eve', expires_at: '2099-01-01T00:00:00Z' } })
  expect(await api.get('listRevocations')).toMatchObject({
    revocations: [{ expires_at: expect.stringMatching(/^2099-01-01T00:01:00/) }],
  })
})
