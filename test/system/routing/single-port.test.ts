import { once } from 'node:events'
import { createServer } from 'node:net'
import { connect, createSecureContext } from 'node:tls'
import { expect, onTestFinished, test } from 'vitest'
import { ClientHelloReader } from '#core/first-bytes/client-hello.ts'
import { loadConfig } from '#io/config/read/load-config.ts'
import { dial as dialEndpoint, listen } from '#sdk/index.ts'
import { filterAgentHellos } from '#server/tunnels/agent-host.ts'
import { serverConfig } from '#server/settings.ts'
import { TestCa } from '../../support/tls/certificates.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import {
  dialPort,
  ENDPOINT,
  settingsFile,
  startAgent,
  startServer,
} from '../../support/piko/piko.ts'
import { startTcpAgent, WORKERS } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { startForward } from '../../support/piko/tcp.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Agents and clients at one port: `upstream.share_proxy_port`. */

const KEY = makeSigningKey('HS256')
const TOKEN = await signToken(KEY, { piko: { hosts: ['*.example.com'] } })
const HOST = 'piko.example.com'
const SHARE = '--upstream.share-proxy-port'
const KEYS = `--upstream.auth.hmac-secret-key=${KEY.verifier}`
const shared = (host) => [SHARE, KEYS, `--upstream.public-url=http://${host}`]
const withFormer = (host) => [...shared(HOST), `--upstream.former-hosts=${host}`]
const AS_AGENT = ['--connect.token', TOKEN]
const WITH_TOKEN = `Authorization: Bearer ${TOKEN}\r\n`

const pathService = async () => HttpService.start(({ url }, response) => void response.end(url))

/** Asks the proxy port for a tunnel. */
async function dial(node, fields = WITH_TOKEN, host = HOST) {
  const wire = await dialPort(node.addresses.proxy)
  wire.send(
    `GET /piko/v1/upstream/dialled HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\n` +
      'Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n' +
      `Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n${fields}\r\n`,
  )
  return wire
}

async function statusOfDial(node, fields?, host?) {
  const [first] = await once((await dial(node, fields, host)).socket, 'data')
  return Number(String(first).slice(9, 12))
}

test.each([
  ['the public host', shared('127.0.0.1')],
  ['a former host', withFormer('127.0.0.1')],
])(
  'with share_proxy_port, an agent, a client, piko forward and piko login all use %s',
  async (_, flags) => {
    const node = await startServer(flags)
    const { proxy } = node.addresses
    const service = await pathService()
    await startAgent(proxy, service, { flags: AS_AGENT })
    await startTcpAgent(proxy, service, { endpointId: 'raw', flags: AS_AGENT })
    await node.log.logged('upstream connected', 2)
    expect(String((await send(proxy, { path: '/a' })).body)).toBe('/a')
    const { address } = await startForward(proxy, { endpointId: 'raw' })
    expect(String((await send(address, { path: '/b' })).body)).toBe('/b')
    const login = `login http://127.0.0.1:${proxy.port} --token-file ${settingsFile(TOKEN)}`
    expect(await runPiko(login, { env: { XDG_CONFIG_HOME: makeStateDir() } })).toMatchObject({
      code: 0,
    })
  },
)

test('an idle tunnel on a shared TLS port does not delay the shutdown of a single node', async () => {
  const authority = new TestCa()
  const { cert, key } = authority.issue({ names: ['IP:127.0.0.1'] })
  const tls = [`--proxy.tls.cert=${cert}`, `--proxy.tls.key=${key}`]
  const node = await startServer([...shared('127.0.0.1'), ...tls, '--grace-period', '1h'])
  const { proxy } = node.addresses
  const url = ['--connect.url', `https://127.0.0.1:${proxy.port}`]
  const trust = ['--connect.tls.root-cas', settingsFile(authority.pem)]
  await startAgent(proxy, await pathService(), { flags: [...AS_AGENT, ...url, ...trust] })
  await node.log.logged('upstream connected')
  expect((await send(proxy, { tls: { ca: authority.pem } })).status).toBe(200)
  await node.stop()
})

test.each([
  ['a listener', listen, true],
  ['a dial', dialEndpoint, false],
])(
  "the shared port tells from its ClientHello whether %s is an agent's",
  async (_, open, isAgent) => {
    const server = createServer().listen(0, '127.0.0.1')
    onTestFinished(() => void server.close())
    await once(server, 'listening')
    const stop = new AbortController()
    const url = `https://127.0.0.1:${server.address().port}`
    const opening = open('a', { url, signal: stop.signal }).catch(() => {})
    const [socket] = await once(server, 'connection')
    const reader = new ClientHelloReader()
    let hello
    while (hello === undefined) hello = reader.read((await once(socket, 'data'))[0])
    expect(filterAgentHellos(() => ['127.0.0.1']).isAgent(hello)).toBe(isAgent)
    stop.abort()
    await opening
  },
)

test(
  'clients overtake the agents that wait for a TLS handshake on the shared port',
  { tags: 'slow' },
  async () => {
    const authority = new TestCa()
    const { cert, key } = authority.issue({ names: ['DNS:*.example.com'] })
    const tls = [`--proxy.tls.cert=${cert}`, `--proxy.tls.key=${key}`]
    const { proxy } = (await startServer([...shared(HOST), ...tls])).addresses
    const order = []
    const secureContext = createSecureContext({ ca: authority.pem, ecdhCurve: 'X25519' })
    const shakeHands = async (kind, options) => {
      const socket = connect({ ...proxy, servername: HOST, secureContext, ...options })
      onTestFinished(() => void socket.destroy())
      await once(socket, 'secureConnect')
      order.push(kind)
    }
    await Promise.all([
      ...Array.from({ length: 80 }, async () => shakeHands('agent')),
      shakeHands('client', { servername: 'shop.example.com' }),
      shakeHands('client', { ALPNProtocols: ['http/1.1'] }),
    ])
    expect(order.lastIndexOf('client')).toBeLessThan(40)
  },
)

test("listeners on the shared port follow the upstream port's auth and origin rules, and cannot claim its host", async () => {
  const node = await startServer(withFormer('Old.example.com.'))
  expect(await statusOfDial(node, '')).toBe(401)
  expect(await statusOfDial(node, '', 'old.example.com')).toBe(401)
  expect(await statusOfDial(node, `${WITH_TOKEN}x-piko-hosts: old.example.com\r\n`)).toBe(403)
  expect(await statusOfDial(node, `${WITH_TOKEN}Origin: https://other.example\r\n`)).toBe(403)
  expect(await statusOfDial(node, `${WITH_TOKEN}x-piko-hosts: ${HOST}\r\n`)).toBe(403)
  expect(await statusOfDial(node, `${WITH_TOKEN}x-piko-hosts: a.example.com\r\n`)).toBe(101)
  expect(await statusOfDial(node, WITH_TOKEN, 'PIKO.example.com.:443')).toBe(101)
  // As `piko doctor` asks.
  const headers = { host: HOST, authorization: `Bearer ${TOKEN}` }
  const asked = await send(node.addresses.proxy, { path: '/piko/v1/upstream/a', headers })
  expect([asked.status, 'x-piko-node' in asked.headers]).toEqual([426, true])
})

test('the host that agents connect to routes to no endpoint, and on other hosts the tunnel handshake path goes to the service', async () => {
  const yaml = 'proxy: {hosts: [{host: "*.example.com", endpoint: piko}]}'
  const node = await startServer(shared(HOST), yaml)
  const { proxy, upstream } = node.addresses
  await startAgent(upstream, await pathService(), { endpointId: 'piko', flags: AS_AGENT })
  await node.log.logged('upstream connected')
  const ask = async (host, path) => send(proxy, { path, headers: { host, 'x-piko-endpoint': '' } })
  expect((await ask(HOST, '/')).status).toBe(400)
  const path = `/piko/v1/upstream/${ENDPOINT}`
  expect(String((await ask('other.example.com', path)).body)).toBe(path)
})

test('a TLS passthrough listener cannot take over the shared host', async () => {
  const authority = new TestCa()
  const { cert, key } = authority.issue({ names: [`DNS:${HOST}`] })
  const tls = [`--proxy.tls.cert=${cert}`, `--proxy.tls.key=${key}`, '--proxy.tls.passthrough=on']
  const node = await startServer([...shared(HOST), ...tls])
  const options = { endpointId: 'piko', protocol: 'tls', flags: AS_AGENT }
  await startTcpAgent(node.addresses.upstream, await pathService(), options)
  await node.log.logged('upstream connected')
  const { status } = await send(node.addresses.proxy, {
    path: '/piko/v1/upstream/a',
    headers: { host: HOST },
    tls: { ca: authority.pem, servername: HOST },
  })
  expect(status).toBe(401)
})

test("tunnels on the shared port count against the upstream port's limits, not the proxy port's", async () => {
  const node = await startServer([
    ...shared(HOST),
    '--proxy.limits.max-connections=1',
    `--upstream.limits.max-connections=${2 * WORKERS}`,
  ])
  // With workers, the primary process hears of a tunnel a moment after the agent.
  const opens = async () =>
    eventually(async () => {
      const wire = await dial(node)
      const first = await Promise.race([once(wire.socket, 'data'), wire.ending()])
      expect(String(first)).toContain(' 101 ')
    })
  for (let i = 0; i < 2 * WORKERS; i++) await opens()
  await eventually(async () => {
    await (await dial(node)).ending()
    const metrics = await send(node.addresses.admin, { path: '/metrics' })
    expect(String(metrics.body)).toMatch(/limit="upstream.limits.max_connections"[^}]*} [1-9]/)
  })
})

test('on the shared port, an upstream port ban applies to listeners but not to clients', async ({
  skip,
}) => {
  skip(WORKERS > 1, 'the test bans in the primary process')
  const node = await startServer([
    ...shared(HOST),
    '--upstream.limits.flood-ban=1h',
    '--proxy.proxy-protocol',
    '--proxy.trusted-proxies=127.0.0.1',
  ])
  const request = async (path, fields) => {
    const wire = await dialPort(node.addresses.proxy)
    wire.send('PROXY TCP4 192.0.2.1 192.0.2.2 1000 443\r\n')
    wire.send(`GET ${path} HTTP/1.1\r\nHost: ${HOST}\r\n${fields}\r\n`)
    return wire
  }
  node.server.components.limits.ban('upstream', '192.0.2.1')
  await request('/piko/v1/upstream/a', WITH_TOKEN)
  await eventually(async () => {
    const metrics = await send(node.addresses.admin, { path: '/metrics' })
    expect(String(metrics.body)).toMatch(/limit="upstream.limits.flood_ban"[^}]*} [1-9]/)
  })
  const client = await request('/', 'x-piko-endpoint: a\r\n')
  expect((await client.message()).status).toBe(502)
})

test('upstream.share_proxy_port is off by default', async () => {
  const node = await startServer(shared(HOST).slice(1))
  expect(await statusOfDial(node)).toBe(502)
})

test.each([
  [[SHARE, `--upstream.public-url=https://${HOST}`], '', 'requires keys in upstream.auth'],
  [[SHARE, KEYS], '', 'requires upstream.public_url with a non-wildcard host'],
  [shared('*.example.com'), '', 'requires upstream.public_url with a non-wildcard host'],
  [
    shared(HOST),
    `proxy: {hosts: [{host: ${HOST}, endpoint: a}]}`,
    'is also in proxy.hosts; remove it',
  ],
  [withFormer('old.test'), 'proxy: {hosts: [{host: old.test, endpoint: a}]}', 'reserves old.test'],
  [withFormer('*.old.test'), '', 'must not be a wildcard'],
  [withFormer('https://old.test'), '', 'is not a valid host name'],
])('an invalid share_proxy_port configuration is rejected (%#)', (argv, yaml, text) => {
  expect(() => loadConfig(serverConfig, { argv, file: settingsFile(yaml) })).toThrow(text)
})

test('share_proxy_port cannot be combined with upstream.tls.client_cas', () => {
  const { cert, key } = new TestCa().issue({ names: [`DNS:${HOST}`] })
  const files = [`cert=${cert}`, `key=${key}`, `client-cas=${cert}`]
  const argv = [...shared(HOST), ...files.map((file) => `--upstream.tls.${file}`)]
  expect(() => loadConfig(serverConfig, { argv })).toThrow('upstream.tls.client_cas')
})
