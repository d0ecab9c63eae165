import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import { type AddressInfo, connect, createServer as createTcpServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { encodeProxyHeader, UNKNOWN_CLIENT_HEADER } from '#core/first-bytes/proxy-header.ts'
import { joinSockets } from '#io/net/socket/join-sockets.ts'
import type { HostPort } from '#std/host-port.ts'
import { type AccessRow, accessTable, PROXIES } from '../../support/auth/access-rows.ts'
import { readCertificate, TestCa } from '../../support/tls/certificates.ts'
import { startCluster, startNodeProcess } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { sendHttp2, connectHttp2 } from '../../support/http2/http2-client.ts'
import { settingsFile, startAgentOf } from '../../support/piko/piko.ts'
import { skipWithout } from '../../support/runner/skip-without.ts'

/** Each kind of rule, over each protocol and way through a cluster, behind 0 to 2 proxies. */

const certificate = readCertificate(new TestCa().issue({ names: ['DNS:*.piko.test'] }))

interface Ports {
  readonly proxy: HostPort
  readonly upstream: HostPort
  /** Of the node that clients connect to. */
  readonly admin: HostPort
}

const WAYS: Record<string, (yaml: string) => Promise<Ports>> = {
  'local node': async (yaml) => (await startCluster(1, { yaml }))[0]!.addresses,
  relayed: async (yaml) => {
    const [owner, edge] = await startCluster(2, { yaml })
    return { ...edge!.addresses, upstream: owner!.addresses.upstream }
  },
  workers: async (yaml) =>
    startNodeProcess('n1', ['--workers=2', `--config.path=${settingsFile(yaml)}`]),
}

/** One try: the target is unique, so that the service's list tells which tries reached it. */
interface Try {
  readonly proxy: HostPort
  readonly endpoint: string
  readonly target: string
  readonly headers: Record<string, string>
}

/** Resolves with 200 when the WebSocket has carried a message. */
async function viaWebSocket({ proxy, headers }: Try, path: string, message = ''): Promise<number> {
  const socket = new WebSocket(`ws://127.0.0.1:${proxy.port}${path}`, { headers })
  return new Promise<number>((resolve, reject) => {
    socket.on('open', () => socket.send(Buffer.from(message)))
    socket.on('message', () => resolve(200))
    socket.on('unexpected-response', (_, { statusCode = 0 }) => resolve(statusCode))
    socket.on('error', reject)
  }).finally(() => socket.terminate())
}

const PROTOCOLS: Record<string, (one: Try) => Promise<number | 'alert'>> = {
  http1: async ({ proxy, target, headers }) =>
    (await send(proxy, { path: target, headers: { ...headers, 'x-piko-endpoint': '' } })).status,
  http2: async ({ proxy, target, headers: { host, ...others } }) => {
    const headers = { ...others, ':authority': host, ':path': target, 'x-piko-endpoint': '' }
    return (await sendHttp2(await connectHttp2(proxy), headers)).status
  },
  websocket: async (one) => viaWebSocket(one, one.target),
  // The listener is one for HTTP, which takes these bytes as a request.
  tcp: async (one) =>
    viaWebSocket(
      one,
      `/_piko/v1/tcp/${one.endpoint}`,
      `GET ${one.target} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n`,
    ),
  tls: async ({ proxy, endpoint, target }) => {
    const tls = { servername: `tls-${endpoint}.piko.test`, rejectUnauthorized: false }
    return send(proxy, { path: target, tls }).then(
      ({ status }) => status,
      (error: Error) => (/alert/i.test(error.message) ? 'alert' : Promise.reject(error)),
    )
  },
}

/** What the proxies of each column append to X-Forwarded-For. */
const CHAINS = [[], ['127.0.0.1'], ['127.0.0.1', PROXIES.outer]]

/** Passes connections on from the address of the inner proxy, each after this PROXY header. */
async function startInnerProxy(node: HostPort, header: Uint8Array): Promise<HostPort> {
  const server = createTcpServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    const options = { ...node, localAddress: PROXIES.inner, allowHalfOpen: true, noDelay: true }
    const socket = connect(options)
    socket.write(header)
    joinSockets(client, socket)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
}

/**
 * Returns what a try becomes behind proxies. Those of HTTP name the client in X-Forwarded-For, and
 * those of TLS in a PROXY header, which the inner one passes on.
 */
async function startProxies(node: HostPort) {
  const client = { host: '127.0.0.1', port: 50_000 }
  const forHttp = await startInnerProxy(node, UNKNOWN_CLIENT_HEADER)
  const forTls = await startInnerProxy(node, encodeProxyHeader({ client, destination: node }))
  return (one: Try, protocol: string, chain: readonly string[]): Try => {
    if (chain.length === 0) return one
    const list = [one.headers['x-forwarded-for'] ?? [], chain].flat().join(', ')
    const headers = { ...one.headers, 'x-forwarded-for': list }
    return { ...one, proxy: protocol === 'tls' ? forTls : forHttp, headers }
  }
}

async function startServices(upstream: HostPort, endpointIds: readonly string[]) {
  const reached: string[] = []
  const http = await HttpService.start((_, response) => void response.end())
  onTestFinished(async () => http.close())
  new WebSocketServer({ server: http.server }).on('connection', (socket) => socket.send('hello'))
  const https = createServer(certificate, (_, response) => void response.end())
  await once(https.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void https.close())
  const note = ({ url = '' }: IncomingMessage) => void reached.push(url)
  for (const server of [http.server, https]) server.on('request', note).on('upgrade', note)
  await startAgentOf(upstream, http, { endpointIds })
  await startAgentOf(upstream, https.address() as AddressInfo, {
    endpointIds: endpointIds.map((id) => `tls-${id}`),
    settings: { protocol: 'tls' },
  })
  return reached
}

async function endpointCount({ port }: HostPort): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}/status/cluster/nodes`)
  const nodes = (await response.json()) as { endpoints: number }[]
  return nodes.reduce((count, { endpoints }) => count + endpoints, 0)
}

function expectedOf(row: AccessRow, protocol: string): number | 'alert' {
  if (protocol === 'tls') return row.passesTls === true ? 200 : 'alert'
  return protocol === 'tcp' ? (row.tcp ?? row.status) : row.status
}

/** The endpoints whose TCP ports admit a client in their networks. `token` names callers. */
const BY_PORT = ['public', 'near', 'client', 'fast', 'shadowed', 'unruled']
  .flatMap((id) => [id, `tls-${id}`])
  .concat('tls-token')

/** Asks each endpoint at its TCP port, also through a proxy; resolves with those that respond. */
async function viaPorts(admin: HostPort, endpointIds: readonly string[]): Promise<string[]> {
  const { ports } = await (await fetch(`http://127.0.0.1:${admin.port}/api/v1/ports`)).json()
  const served: string[] = []
  for (const id of endpointIds.flatMap((one) => [one, `tls-${one}`])) {
    const port = { host: '127.0.0.1', port: ports.find((one) => one.endpoint_id === id)?.port }
    if (port.port === undefined) continue
    const behind = async (host: string) =>
      startInnerProxy(
        port,
        encodeProxyHeader({ client: { host, port: 50_000 }, destination: port }),
      )
    const ways = { direct: port, proxied: await behind('127.0.0.1'), far: await behind('10.0.0.1') }
    for (const [way, address] of Object.entries(ways)) {
      const path = `/?${id}-${way}`
      const tls = id.startsWith('tls-') ? { rejectUnauthorized: false } : undefined
      await send(address, { path, tls }).then(
        () => served.push(path),
        () => {},
      )
    }
  }
  return served
}

test.each(Object.keys(WAYS))(
  '%s: for every protocol and proxy chain, only requests that a rule allows reach the service',
  async (way) => {
    skipWithout('loopback range')
    const table = await accessTable()
    const { proxy, upstream, admin } = await WAYS[way]!(table.yaml)
    const rows = await table.rows(proxy)
    const endpointIds = [...new Set(rows.map((row) => row.endpoint))]
    const reached = await startServices(upstream, endpointIds)
    await expect.poll(async () => endpointCount(admin)).toBe(2 * endpointIds.length)
    const behind = await startProxies(proxy)
    const columns = Object.keys(PROTOCOLS).flatMap((protocol) =>
      CHAINS.map((chain) => ({ protocol, chain })),
    )
    const attempt = async (row: AccessRow, { protocol, chain }, id: string) => {
      const { endpoint, path = '/' } = row
      const headers = { host: row.host ?? `${endpoint}.piko.test`, ...row.headers }
      const one = { proxy, endpoint, target: `${path}?${id}`, headers }
      return PROTOCOLS[protocol]!(behind(one, protocol, chain))
    }
    const outcomes: Record<string, unknown> = {}
    const expected: Record<string, unknown> = {}
    const admitted: string[] = []
    for (const [i, row] of rows.entries()) {
      for (const { protocol, chain } of columns) {
        const name = `${row.endpoint}, ${row.name}, ${protocol}, ${chain.length} proxies`
        // Each worker has a part of a rate to use up.
        for (let tries = row.usesUpRate === true ? 3 : 1; tries > 0; tries--) {
          const id = `${i}-${protocol}-${chain.length}-${tries}`
          outcomes[name] = await attempt(row, { protocol, chain }, id)
          if (outcomes[name] !== 200) break
          admitted.push(`${row.path ?? '/'}?${id}`)
        }
        expected[name] = expectedOf(row, protocol)
      }
    }
    expect(outcomes).toEqual(expected)
    const byPort = await viaPorts(admin, endpointIds)
    const open = BY_PORT.flatMap((id) => [`/?${id}-direct`, `/?${id}-proxied`])
    expect(byPort.toSorted()).toEqual(open.toSorted())
    expect(reached).toEqual([...admitted, ...byPort])
  },
)
