import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingHttpHeaders, Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { hostname } from 'node:os'
import { expect, onTestFinished, test } from 'vitest'
import { parseAgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { AGENT_HEADER } from '#core/protocol/piko-headers.ts'
import { GOSSIPED_FEATURES, NODE_FEATURES_VALUE } from '#core/protocol/node-announcement.ts'
import { listen } from '#sdk/index.ts'
import { ListenerTunnel } from '#sdk/tunnels/listener-tunnel.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import { acceptWebSocket } from '#io/websocket/accept.ts'
import type { Transport } from '#io/mux/transport.ts'
import { adminPage, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { send } from '../../support/http/http-client.ts'
import { ENDPOINT, startAgent, startServer, startTcpAgent } from '../../support/piko/piko.ts'
import type { RunningServer } from '../../support/piko/piko.ts'
import { startListener, startNode } from '../../support/piko/sdk.ts'
import { dial, lineNames, lineValue } from '../../support/http/wire.ts'

/** What agents, SDK programs and nodes tell each other of themselves, and what comes of it. */

const ID = '0123456789abcdef0123456789abcdef'

/** A node of which only the handshakes are seen: it says how many nodes the cluster has. */
class HandshakeRecorder {
  readonly seen: IncomingHttpHeaders[] = []
  private readonly server: Server = createServer()
  private readonly transports: Transport[] = []
  private wake = (): void => {}

  static async start(nodes = '1'): Promise<HandshakeRecorder> {
    const recorder = new HandshakeRecorder()
    const { server } = recorder
    const fields = () => ({
      'x-piko-node': `n${recorder.seen.length}`,
      'x-piko-cluster': nodes,
    })
    server.on('upgrade', (request, socket, head) => {
      acceptWebSocket(request, { socket, head, headers: fields() }, (transport) => {
        transport.start({ bytes() {}, drained() {}, transportClosed() {} })
        recorder.transports.push(transport)
        recorder.seen.push(request.headers)
        recorder.wake()
      })
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    onTestFinished(() => {
      recorder.cut()
      server.close()
    })
    return recorder
  }

  get at() {
    return { host: '127.0.0.1', port: (this.server.address() as AddressInfo).port }
  }

  cut(): void {
    for (const transport of this.transports.splice(0)) transport.destroy()
  }

  /** What the first `count` handshakes announced. */
  async announced(count: number): Promise<AgentAnnouncement[]> {
    while (this.seen.length < count) {
      await new Promise<void>((resolve) => {
        this.wake = resolve
      })
    }
    return this.seen.map((headers) => {
      const agent = parseAgentAnnouncement(String(headers[AGENT_HEADER]))
      if ('error' in agent) throw new Error(agent.error)
      return agent
    })
  }
}

test('a listener keeps its id across reconnects, and each listener has a distinct id', async () => {
  const node = await HandshakeRecorder.start()
  await startAgent(node.at, { port: 1 })
  const [first] = await node.announced(1)
  node.cut()
  const [, again] = await node.announced(2)
  expect(again).toEqual(first)
  await startTcpAgent(node.at, { port: 1 })
  const other = (await node.announced(3))[2]
  expect(other?.listenerId).not.toBe(first?.listenerId)
  expect(other?.name).toBe(first?.name)
})

test('an agent announces its hostname, or connect.name if that is set', async () => {
  const node = await HandshakeRecorder.start()
  await startAgent(node.at, { port: 1 })
  await startAgent(node.at, { port: 1 }, { flags: ['--connect.name=Presse 7, Köln'] })
  const agents = await node.announced(2)
  expect(agents.map(({ name }) => name)).toEqual([hostname(), 'Presse 7, Köln'])
})

test('an HTTP agent announces the connection-id feature, and a TCP agent announces connection-per-stream', async () => {
  const node = await HandshakeRecorder.start()
  await startAgent(node.at, { port: 1 })
  await startTcpAgent(node.at, { port: 1 })
  const [http, tcp] = await node.announced(2)
  const aboutPins = [http, tcp].map((agent) =>
    (['connection-id', 'connection-per-stream'] as const).map((name) => agent?.features.has(name)),
  )
  expect(aboutPins).toEqual([
    [true, false],
    [false, true],
  ])
})

test.each(['tunnels', 'connections'])(
  'all tunnels of an SDK listener announce the same listener id (option: %s)',
  async (option) => {
    const node = await HandshakeRecorder.start('2')
    const options = { url: `http://127.0.0.1:${node.at.port}`, [option]: 2 }
    const listener = await listen(ENDPOINT, options)
    onTestFinished(async () => listener.shutdown())
    const [one, two] = await node.announced(2)
    expect(one?.listenerId).toMatch(/^[0-9a-f]{32}$/)
    expect(two).toEqual(one)
    expect(one?.features.has('moves-first')).toBe(true)
  },
)

test("a node logs an agent's announcement, and replies with its own features", async () => {
  const { node, url } = await startNode()
  await startListener(url)
  expect(node.log.fieldsOf('upstream connected')).toEqual([
    expect.objectContaining({
      'listener-id': expect.stringMatching(/^[0-9a-f]{32}$/),
      platform: `${process.platform}-${process.arch}`,
    }),
  ])
  const connected = await new Promise<ListenerTunnel>((resolve, reject) => {
    const tunnel = new ListenerTunnel(
      {
        url,
        endpointId: ENDPOINT,
        connectTimeoutMs: 5_000,
        runtime: new MuxSharedState(),
        announcement: { 'x-piko-agent': `id="${ID}"` },
      },
      {
        accepted() {},
        onConnected: () => resolve(tunnel),
        onDisconnected() {},
        onRejected: reject,
      },
    )
    onTestFinished(() => tunnel.destroy())
    tunnel.start()
  })
  expect(connected.nodeFeatures.has('avoid-node')).toBe(true)
})

/** Opens a tunnel with these fields; resolves with the lines of the answer. */
async function handshake(node: RunningServer, fields: string): Promise<readonly string[]> {
  const wire = await dial(node.addresses.upstream)
  onTestFinished(() => wire.reset())
  wire.send(
    `GET /piko/v1/upstream/${ENDPOINT} HTTP/1.1\r\nHost: h\r\nConnection: Upgrade\r\n` +
      'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
      `Sec-WebSocket-Key: ${Buffer.alloc(16).toString('base64')}\r\n${fields}\r\n`,
  )
  const { start, lines } = await wire.head()
  expect(start).toContain('101')
  return lines
}

test('a client that sends no x-piko-agent header gets no x-piko-features header', async () => {
  const node = await startServer()
  const silent = await handshake(node, 'x-piko-client: js\r\n')
  expect(lineNames(silent)).not.toContain('x-piko-features')
  const announced = await handshake(node, `x-piko-agent: id="${ID}"\r\n`)
  expect(lineValue(announced, 'x-piko-features')).toBe(NODE_FEATURES_VALUE)
})

test.each([
  ['malformed', 'x-piko-agent: id="unfinished\r\n'],
  ['wrongly typed', 'x-piko-agent: id=7\r\n'],
  ['longer than a kilobyte', `x-piko-agent: name="${'x'.repeat(1_024)}"\r\n`],
  ['repeated and malformed when joined', `x-piko-agent: id="${ID}"\r\nx-piko-agent: (\r\n`],
])(
  'an x-piko-agent header that is %s is ignored and counted, and the listener still connects',
  async (_what, fields) => {
    const node = await startServer()
    await handshake(node, fields)
    await node.log.logged('upstream connected')
    expect(node.log.fieldsOf('x-piko-agent ignored')).toEqual([
      expect.objectContaining({ 'endpoint-id': ENDPOINT, reason: expect.any(String) }),
    ])
    expect(await metricOf(node, 'piko_upstreams_announcements_ignored_total')).toBe(1)
    expect(node.log.fieldsOf('upstream connected')[0]).not.toHaveProperty('listener-id')
  },
)

test('nodes gossip their relay version and features', async () => {
  const [n1] = await startCluster(2)
  const { text } = await adminPage(n1 as RunningServer, '/status/gossip/nodes/n2')
  const { Entries } = JSON.parse(text) as { Entries: { key: string; value: string }[] }
  const told = new Map(Entries.map(({ key, value }) => [key, value]))
  expect(told.get('relay_version')).toBe('2')
  for (const [key, value] of GOSSIPED_FEATURES) expect(told.get(key)).toBe(value)
})

test('a tunnel opened with an x-piko-agent header carries requests', async () => {
  const node = await startServer()
  const service = await HttpService.start((_request, response) => void response.end('here'))
  onTestFinished(async () => service.close())
  await startAgent(node.addresses.upstream, service)
  await node.log.logged('upstream connected')
  expect((await send(node.addresses.proxy)).status).toBe(200)
})
