import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../../benchmarks/free-ports.ts'
import { dial } from '#sdk/dial.ts'
import { listen } from '#sdk/listen.ts'
import { IDENTITY_HEADERS } from '#server/ingress/edge/identity-headers.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startNginx, whyNoProgram } from '../../support/servers/other-proxies.ts'
import {
  dialPort,
  ENDPOINT,
  reload,
  startAgent,
  startNetworkAgent,
  startServer,
  startTcpAgent,
} from '../../support/piko/piko.ts'
import { startListener } from '../../support/piko/sdk.ts'
import type { HostPort } from '#std/host-port.ts'

/** docs/reference/forwarded-headers.md, held against every way that a request can take. */

const COLUMNS = ['replace', 'append', 'trust'] as const
type Policy = (typeof COLUMNS)[number]

/** What the table promises: for each field, what a service sees under each policy. */
interface Row {
  readonly name: string
  readonly seen: Readonly<Record<Policy, string>>
}

const page = readFileSync('docs/reference/forwarded-headers.md', 'utf8')
const section =
  page.split('\n## ').find((text) => text.startsWith('Headers that your service receives')) ?? ''
const rows: readonly Row[] = section
  .split('\n')
  .filter((line) => line.startsWith('| `'))
  .flatMap((line) => {
    const [names = '', replace = '', append = '', trust = ''] = line.slice(2, -2).split(' | ')
    const seen = { replace, append, trust }
    const sent = Array.from(names.matchAll(/`([^`]+)`/g), ([, name = '']) => name)
    return sent.filter((name) => !name.endsWith('…')).map((name) => ({ name, seen }))
  })

/** The value that is sent in a field, and what of it arrives. */
function sentValue(name: string): string {
  // The node has no tenants.
  if (name === 'x-piko-tenant-id') return ''
  return /^x-pi[ck]o-endpoint$/.test(name) ? ENDPOINT : `said-in-${name.toLowerCase()}`
}

function expected({ name, seen }: Row, policy: Policy): string | undefined {
  const meaning: Readonly<Record<string, string | undefined>> = {
    removed: undefined,
    unchanged: sentValue(name),
    'peer IP': '127.0.0.1',
    'peer IP appended': `${sentValue(name)}, 127.0.0.1`,
    '`Host`': `${ENDPOINT}.example`,
    'request scheme': 'http',
  }
  const word = seen[policy]
  expect(Object.keys(meaning)).toContain(word)
  return meaning[word]
}

/** A service that says which fields it got, of requests and of upgrades. */
function fieldService(server: ReturnType<typeof createServer>): void {
  server.on('upgrade', (request, socket) => {
    const body = JSON.stringify(request.rawHeaders)
    socket.end(
      `HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    )
  })
}

async function startFieldService(): Promise<HttpService> {
  const service = await HttpService.start((request, response) => {
    response.end(JSON.stringify(request.rawHeaders))
  })
  fieldService(service.server)
  onTestFinished(async () => service.close())
  return service
}

/** Sends fields over a connection of their own; the fields that the service got, in lower case. */
async function seenBy(proxy: HostPort, fields: string, upgrade = ''): Promise<Map<string, string>> {
  const wire = await dialPort(proxy)
  wire.send(`GET /a HTTP/1.1\r\nHost: ${ENDPOINT}.example\r\n${upgrade}${fields}\r\n`)
  const { status, body } = await wire.message()
  expect([fields, status]).toEqual([fields, 200])
  wire.finish()
  const raw = JSON.parse(body.toString()) as string[]
  return new Map(
    raw.flatMap((name, i) => (i % 2 === 0 ? [[name.toLowerCase(), raw[i + 1] as string]] : [])),
  )
}

const UPGRADE = 'Connection: Upgrade\r\nUpgrade: chat\r\n'

/** The fields of the table that a port does not treat as it says, requests and upgrades alike. */
async function mismatches(proxy: HostPort, policy: Policy): Promise<unknown[]> {
  const checks = rows.flatMap((row) =>
    ['', UPGRADE].map(async (upgrade) => {
      const fields = `${row.name}: ${sentValue(row.name)}\r\n`
      const seen = await seenBy(proxy, fields, upgrade)
      const promised = expected(row, policy)
      const found = seen.get(row.name.toLowerCase())
      // Whatever it was called: where it shall not be seen, its value is nowhere.
      const isHidden = promised?.includes('said-in') !== true
      const isLeaked = isHidden && [...seen.values()].join().includes('said-in')
      return found === promised && !isLeaked ? [] : [{ row: row.name, upgrade, found, promised }]
    }),
  )
  return (await Promise.all(checks)).flat()
}

const POLICIES = [
  [[], 'replace'],
  [['--proxy.forwarded', 'append'], 'append'],
  [['--proxy.forwarded', 'trust'], 'trust'],
  [['--proxy.trusted-proxies', '127.0.0.0/8'], 'trust'],
  [['--proxy.trusted-proxies', '127.0.0.0/8', '--proxy.forwarded', 'append'], 'trust'],
  [['--proxy.trusted-proxies', '192.0.2.0/24'], 'replace'],
  [['--proxy.forwarded', 'strict'], 'replace'],
] as const

test('forwarded-headers.md lists every identity header that is stripped from client requests', () => {
  const named = new Set(rows.map(({ name }) => name.toLowerCase()))
  expect(IDENTITY_HEADERS.filter((name) => !named.has(name))).toEqual([])
  expect(rows.length).toBeGreaterThan(50)
})

test.each(POLICIES)(
  'forwarded-headers.md matches the behaviour with the flags %j (column: %s)',
  async (flags, policy) => {
    const node = await startServer(flags)
    await startAgent(node.addresses.upstream, await startFieldService())
    expect(await mismatches(node.addresses.proxy, policy)).toEqual([])
  },
)

test('forwarded-headers.md matches the behaviour for relayed requests', async () => {
  const [owner, edge] = await startCluster(2)
  if (owner === undefined || edge === undefined) throw new Error('two nodes')
  await startAgent(owner.addresses.upstream, await startFieldService())
  await waitForEndpoint(edge, 'n1')
  expect(await mismatches(edge.addresses.proxy, 'replace')).toEqual([])
})

test('forwarded-headers.md matches the behaviour for an SDK listener', async () => {
  const node = await startServer()
  const server = createServer((request, response) => {
    response.end(JSON.stringify(request.rawHeaders))
  })
  fieldService(server)
  ;(await startListener(`http://127.0.0.1:${node.addresses.upstream.port}`)).serve(server)
  expect(await mismatches(node.addresses.proxy, 'replace')).toEqual([])
})

test('an h2c upgrade and its HTTP2-Settings header are stripped before the request is forwarded', async () => {
  const node = await startServer()
  await startAgent(node.addresses.upstream, await startFieldService())
  for (const asked of ['h2c', 'H2C', 'h2c-14, h2c']) {
    for (const names of ['Upgrade, HTTP2-Settings', 'Upgrade']) {
      const fields = `Connection: ${names}\r\nUpgrade: ${asked}\r\nHTTP2-Settings: AAMAAABk\r\n`
      const seen = await seenBy(node.addresses.proxy, fields)
      expect([seen.get('upgrade'), seen.get('http2-settings')]).toEqual([undefined, undefined])
    }
  }
  const both = 'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c, chat\r\nHTTP2-Settings: A\r\n'
  const seen = await seenBy(node.addresses.proxy, both)
  expect([seen.get('upgrade'), seen.get('http2-settings')]).toEqual(['chat', undefined])
})

test('an Authorization header that duplicates the Piko token is not forwarded to the service', async () => {
  const node = await startServer()
  await startAgent(node.addresses.upstream, await startFieldService())
  for (const upgrade of ['', UPGRADE]) {
    const own = 'x-piko-authorization: Bearer a.b.c\r\n'
    for (const copy of ['Bearer a.b.c', 'bearer a.b.c', 'Token a.b.c']) {
      const seen = await seenBy(node.addresses.proxy, `Authorization: ${copy}\r\n${own}`, upgrade)
      expect(seen.has('authorization')).toBe(false)
    }
    const seen = await seenBy(node.addresses.proxy, `${own}Authorization: Basic d\r\n`, upgrade)
    expect(seen.get('authorization')).toBe('Basic d')
  }
})

const forge = (names) => names.map((name) => `${name}: forged\r\n`).join('')
const forgedIn = (seen) => [...seen].filter(([, value]) => value.includes('forged'))

test('strict: a trusted proxy reports only the client IP and the scheme', async () => {
  const hosts = [{ host: `${ENDPOINT}.example`, path: '/a', strip_path: true, endpoint: ENDPOINT }]
  const proxy = { forwarded: 'strict', trusted_proxies: ['127.0.0.1'], hosts }
  const node = await startServer([], JSON.stringify({ proxy }))
  await startAgent(node.addresses.upstream, await startFieldService())
  const fields =
    forge([...IDENTITY_HEADERS, 'X-Forwarded-User', 'X-Forwarded-Host', 'X-Forwarded-Prefix']) +
    forge(['Remote-Groups', 'Remote_Email', 'X-Auth-Request-User', 'X-Authentik-Username']) +
    forge(['X-WEBAUTH-USER', 'Cf-Access-Authenticated-User-Email']) +
    'X-Forwarded-For: forged, 203.0.113.9\r\nX-Forwarded-Proto: https\r\n'
  for (const upgrade of ['', UPGRADE]) {
    const seen = await seenBy(node.addresses.proxy, fields, upgrade)
    expect(forgedIn(seen)).toEqual([])
    expect(Object.fromEntries(seen)).toMatchObject({
      'x-forwarded-for': '203.0.113.9, 127.0.0.1',
      'x-forwarded-proto': 'https',
      'x-forwarded-prefix': '/a',
    })
  }
})

test('the recommended nginx.conf removes the common identity headers, and strict removes the rest', async ({
  skip,
}) => {
  const skipReason = whyNoProgram('nginx')
  if (skipReason !== undefined) skip(skipReason)
  const trusting = ['--proxy.trusted-proxies', '127.0.0.1']
  const node = await startServer(trusting)
  await startAgent(node.addresses.upstream, await startFieldService())
  const nginx = await startNginx('', [
    'set $connection_upgrade "";',
    ...readFileSync('docs/demo/nginx/nginx.conf', 'utf8').match(/proxy_(set_header|http_v).*;/g),
    `location / { proxy_pass http://127.0.0.1:${node.addresses.proxy.port}; }`,
  ])
  const fields =
    forge(['For', 'Host', 'Proto', 'User', 'Other'].map((name) => `X-Forwarded-${name}`)) +
    forge(['Remote-User', 'X-Real-IP', 'Forwarded'])
  expect(forgedIn(await seenBy(nginx, fields))).toEqual([['x-forwarded-other', 'forged']])
  await reload(node, { proxy: { forwarded: 'strict' } }, trusting)
  expect(forgedIn(await seenBy(nginx, fields + forge(IDENTITY_HEADERS)))).toEqual([])
})

test('strict: after a reload, local and relayed TCP connections to HTTP listeners are refused', async () => {
  const nodes = await startCluster(2, { flags: ['--cluster.secret', 's'.repeat(32)] })
  const [{ addresses }, edge] = nodes
  const service = await startFieldService()
  const listenUrl = `http://127.0.0.1:${addresses.upstream.port}`
  await startAgent(addresses.upstream, service)
  await startTcpAgent(addresses.upstream, service, {
    endpointId: 'web',
    flags: ['--serves-http=true'],
  })
  await startTcpAgent(addresses.upstream, service, { endpointId: 'tcp' })
  for (const [endpointId, servesHttp] of [['sdk-web', true], ['sdk']]) {
    const listener = await listen(endpointId, { url: listenUrl, servesHttp })
    onTestFinished(async () => listener.close())
    listener.serve(createServer())
  }
  const target = `127.0.0.1:${service.port}`
  await startNetworkAgent(addresses.upstream, [target], { endpointId: 'site' })
  const body = { via: 'site', target, protocol: 'http' }
  await new ApiClient(nodes[0]).get('putService', { params: { id: 'wiki' }, body })
  const endpointIds = [ENDPOINT, 'wiki', 'web', 'sdk-web', 'tcp', 'sdk']
  for (const endpointId of endpointIds) await waitForEndpoint(edge, 'n1', { endpointId })
  const dialAll = async (node) =>
    Promise.all(
      endpointIds.map(async (id) =>
        dial(id, { url: `http://127.0.0.1:${node.addresses.proxy.port}` }).then(
          (connection) => connection.destroy() && 'open',
          (error) => error.message,
        ),
      ),
    )
  expect(new Set(await dialAll(edge))).toEqual(new Set(['open']))
  const refused = expect.stringContaining('the endpoint serves HTTP')
  for (const node of nodes) {
    const { port } = await freePorts('port')
    const ports = [{ bind_addr: `127.0.0.1:${port}`, endpoint: ENDPOINT, networks: ['127.0.0.1'] }]
    await reload(node, { proxy: { forwarded: 'strict', tcp_ports: ports } })
    expect(await dialAll(node)).toEqual([refused, refused, refused, refused, 'open', 'open'])
    await seenBy(node.addresses.proxy, '', UPGRADE)
    const socket = connect(port, '127.0.0.1')
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
    await expect(socket.toArray()).rejects.toMatchObject({ code: 'ECONNRESET' })
  }
})
