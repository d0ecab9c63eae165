import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { ERROR_RESPONSES } from '../../src/net/http/error-response.ts'
import { adminPage, knowsEndpoint, startCluster } from '../support/cluster.ts'
import { askHttp2, connectHttp2 } from '../support/http2-client.ts'
import { NtlmService, ntlmMessage } from '../support/ntlm-service.ts'
import { dialPort, ENDPOINT, startAgent, startServer, startTcpAgent } from '../support/piko.ts'
import type { Wire } from '../support/wire.ts'
import { lineValue } from '../support/wire.ts'
import { startListener } from '../support/sdk.ts'
import { ManyTunnels } from '../support/tunnels.ts'
import type { HostPort } from '../../src/std/host-port.ts'

/** Logins that belong to a TCP connection, NTLM's and Negotiate's, through Piko. */

/** What a client gets over its connection: `200 user=alice`, `401`, … */
async function ask(client: Wire, fields = '', method = 'GET'): Promise<string> {
  client.send(
    `${method} / HTTP/1.1\r\nHost: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n${fields}\r\n`,
  )
  const { status, body, lines } = await client.message()
  const offer = lineValue(lines, 'www-authenticate')
  return [status, body.toString() || offer].filter(Boolean).join(' ')
}

const login = (type: 1 | 3, user = '', scheme = 'NTLM'): string =>
  `Authorization: ${scheme} ${ntlmMessage(type, user)}\r\n`

/** The whole handshake over one connection; what the last of its requests got. */
async function logIn(client: Wire, user: string, fields = '', scheme = 'NTLM'): Promise<string> {
  await ask(client, fields)
  await ask(client, login(1, '', scheme) + fields)
  return ask(client, login(3, user, scheme) + fields)
}

const alice = '200 user=alice'
const loggedOut = '401 NTLM'

/** How a client's login goes, and what another client sees then. */
async function outcome(
  proxy: HostPort,
  fields = '',
  scheme = 'NTLM',
): Promise<{ login: string; later: string; other: string[] }> {
  const a = await dialPort(proxy)
  const first = await logIn(a, 'alice', fields, scheme)
  const later = await ask(a, fields)
  const others = await Promise.all(
    Array.from({ length: 4 }, async () => ask(await dialPort(proxy), fields)),
  )
  return { login: first, later, other: [...new Set(others)] }
}

const kept = { login: alice, later: alice, other: [loggedOut] }
const single = { login: loggedOut, later: loggedOut, other: [loggedOut] }

test('a login stays with the connection that it was made on', async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  const agent = await startAgent(node.addresses.upstream, service)
  expect(await outcome(node.addresses.proxy)).toEqual(kept)
  expect(await outcome(node.addresses.proxy, '', 'Negotiate')).toEqual(kept)
  // Services and logs see nothing of what keeps them apart.
  const logged = JSON.stringify([agent.log.everything(), node.log.everything()])
  expect(service.fields.join() + logged).not.toMatch(/x-piko-connection/i)
})

test('an HTTP/2 connection may carry several users, and keeps no login', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1')
  for (const { addresses } of [owner!, edge!]) {
    expect(await logIn(await dialPort(addresses.proxy), 'alice')).toBe(alice)
    const session = await connectHttp2(addresses.proxy)
    const step = (type: 1 | 3) => ({ authorization: `NTLM ${ntlmMessage(type, 'bob')}` })
    for (const headers of [{}, step(1), step(3), {}]) {
      expect((await askHttp2(session, headers)).status).toBe(401)
    }
  }
})

test('a login stays with its connection through another node, as does the next one', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  // A second agent, so that pinning to the node alone would not do.
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1', { upstreams: 2 })
  for (let round = 0; round < 4; round++) {
    expect(await outcome(edge!.addresses.proxy)).toEqual(kept)
  }
  expect(service.fields.join()).not.toMatch(/x-piko-connection/i)
})

test('clients who log in at once through several agents and nodes are never confused', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1', { upstreams: 2 })
  const seen = await Promise.all(
    Array.from({ length: 40 }, async (_, i) => {
      const client = await dialPort((i % 2 === 0 ? owner : edge)!.addresses.proxy)
      // Every fourth never logs in.
      const answers = i % 4 === 0 ? [] : [await logIn(client, `user-${i}`)]
      for (let asked = 0; asked < 10; asked++) answers.push(await ask(client))
      return [...new Set(answers)]
    }),
  )
  expect(seen).toEqual(
    Array.from({ length: 40 }, (_, i) => [i % 4 === 0 ? loggedOut : `200 user=user-${i}`]),
  )
})

test.each([
  [[], 'Via: 1.1 proxy\r\n', single],
  [[], 'X-Forwarded-For: 192.0.2.1\r\n', single],
  [[], 'Forwarded: for=192.0.2.1\r\n', single],
  [['--proxy.trusted-proxies', '127.0.0.0/8'], '', single],
  [['--proxy.connection-auth', 'always'], 'Via: 1.1 proxy\r\n', kept],
  [['--proxy.connection-auth', 'always', '--proxy.trusted-proxies', '127.0.0.0/8'], '', kept],
  [['--proxy.connection-auth', 'off'], '', single],
] as const)(
  'with %j and %j a login is kept, or good for one request',
  async (flags, fields, is) => {
    const service = await NtlmService.start()
    const node = await startServer(flags)
    await startAgent(node.addresses.upstream, service)
    expect(await outcome(node.addresses.proxy, fields)).toEqual(is)
  },
)

test('requests of others over a connection that has a login get none of it', async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  await startAgent(node.addresses.upstream, service)
  const client = await dialPort(node.addresses.proxy)
  expect(await logIn(client, 'alice')).toBe(alice)
  expect(await ask(client, 'Via: 1.1 proxy\r\n')).toBe(loggedOut)
  expect(await ask(client)).toBe(alice)
})

test("a client cannot name another one's connection", async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  await startAgent(node.addresses.upstream, service)
  const id = `x-piko-connection-id: ${'0'.repeat(32)}\r\n`
  const named = await dialPort(node.addresses.proxy)
  expect(await logIn(named, 'alice', id)).toBe(alice)
  expect(await ask(await dialPort(node.addresses.proxy), id)).toBe(loggedOut)
  expect(service.fields.join()).not.toMatch(/x-piko-connection/i)
})

test('a client logs in to two endpoints over one connection', async () => {
  const node = await startServer()
  const services = [await NtlmService.start(), await NtlmService.start()]
  await startAgent(node.addresses.upstream, services[0]!)
  await startAgent(node.addresses.upstream, services[1]!, { endpointId: 'other' })
  const client = await dialPort(node.addresses.proxy)
  const other = async (fields: string): Promise<string> => {
    client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: other\r\n${fields}\r\n`)
    return (await client.message()).body.toString()
  }
  expect(await logIn(client, 'alice')).toBe(alice)
  await other(login(1))
  expect(await other(login(3, 'bob'))).toBe('user=bob')
  expect([await ask(client), await other('')]).toEqual([alice, 'user=bob'])
})

test('when the tunnel of a login ends, so does the connection of its client', async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  const agent = await startAgent(node.addresses.upstream, service)
  const client = await dialPort(node.addresses.proxy)
  const anonymous = await dialPort(node.addresses.proxy)
  expect(await logIn(client, 'alice')).toBe(alice)
  expect(await ask(anonymous)).toBe(loggedOut)
  await agent.stop()
  await client.ending()
  await startAgent(node.addresses.upstream, service)
  expect(await ask(anonymous)).toBe(loggedOut)
})

test('when the tunnel at another node ends, the next request ends its connection', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  const agent = await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1')
  const client = await dialPort(edge!.addresses.proxy)
  expect(await logIn(client, 'alice')).toBe(alice)
  // The second is known before the first is gone, so that the endpoint never vanishes.
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1', { upstreams: 2 })
  await agent.stop()
  client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
  expect(await client.rest()).toBe('')
  expect(await outcome(edge!.addresses.proxy)).toEqual(kept)
})

test('when a client leaves, the connection that it has logged in on closes', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1')
  for (const { addresses } of [owner!, edge!]) {
    const client = await dialPort(addresses.proxy)
    expect(await logIn(client, 'alice')).toBe(alice)
    const connection = service.connectionOf('alice')
    const closed = once(connection!, 'close')
    client.finish()
    await closed
  }
  // The notice to the agent does not count as a request anywhere.
  const { text } = await adminPage(owner!, '/metrics')
  expect(text).toContain('piko_upstreams_open_streams 0\n')
})

test('an SDK listener and a TCP agent have a connection for each request', async () => {
  const service = await NtlmService.start()
  const forwarding = await startServer()
  const url = `http://127.0.0.1:${forwarding.addresses.upstream.port}`
  ;(await startListener(url)).forwardTo(service.port)
  expect(await outcome(forwarding.addresses.proxy)).toEqual(single)

  const [owner, edge] = await startCluster(2)
  await startTcpAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1')
  for (const { addresses } of [owner!, edge!]) {
    expect(await outcome(addresses.proxy)).toEqual(single)
  }
  expect(service.fields.join()).not.toMatch(/x-piko-connection/i)
})

test('an agent that does not keep logins apart gets none', async () => {
  const [owner, edge] = await startCluster(2)
  const endpoint = 'Host: a\r\nx-piko-endpoint: e0\r\n'
  // It announces nothing, as agents of the deployed Piko and of earlier builds.
  await ManyTunnels.open(owner!.addresses.upstream, 1, 1)
  await knowsEndpoint(edge!, 'n1', { endpointId: 'e0' })
  const get = async (proxy: HostPort, fields: string): Promise<string> => {
    const client = await dialPort(proxy)
    client.send(`GET / HTTP/1.1\r\n${endpoint}${fields}\r\n`)
    const { status, body } = await client.message()
    return `${status} ${body.toString()}`.trim()
  }
  const refused = `502 ${JSON.stringify({ error: ERROR_RESPONSES.sharedLogin.error })}`
  for (const { addresses } of [owner!, edge!]) {
    expect(await get(addresses.proxy, '')).toBe('200 ok')
    expect(await get(addresses.proxy, login(1))).toBe(refused)
    expect(await get(addresses.proxy, `Via: 1.1 a\r\n${login(1)}`)).toBe(refused)
    const upgrade = `Connection: Upgrade\r\nUpgrade: chat\r\n${login(1)}`
    expect(await get(addresses.proxy, upgrade)).toBe(refused)
  }
  // With one that does, logins go there and nowhere else.
  const service = await NtlmService.start()
  await startAgent(owner!.addresses.upstream, service, { endpointId: 'e0' })
  await knowsEndpoint(edge!, 'n1', { endpointId: 'e0', upstreams: 2 })
  for (const { addresses } of [owner!, edge!]) {
    for (let i = 0; i < 4; i++) expect(await get(addresses.proxy, login(1))).toBe('401')
  }
})

test('curl logs in by NTLM, on its own and on another node', async ({ skip }) => {
  const { stdout: version } = spawnSync('curl', ['--version'], { encoding: 'utf8' })
  if (!version?.includes('NTLM')) skip('no curl with NTLM is installed (apt-get install curl)')
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await startAgent(owner!.addresses.upstream, service)
  await knowsEndpoint(edge!, 'n1', { upstreams: 2 })
  for (const { addresses } of [owner!, edge!]) {
    const url = `http://127.0.0.1:${addresses.proxy.port}/`
    const curl = async (...args: string[]): Promise<string> => {
      const fields = ['-H', `x-piko-endpoint: ${ENDPOINT}`]
      const format = ['-w', ' %{http_code} %{num_connects}\n']
      return (await promisify(execFile)('curl', ['-s', ...fields, ...format, ...args])).stdout
    }
    expect(await curl('--ntlm', '-u', 'bob:pw', url, url)).toBe('user=bob 200 1\nuser=bob 200 0\n')
    expect(await curl('--anyauth', '-u', 'carol:pw', '-d', 'x=1', url)).toBe('user=carol 200 1\n')
    expect(await curl(url)).toBe(' 401 1\n')
  }
})
