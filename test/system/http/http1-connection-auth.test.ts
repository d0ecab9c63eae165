import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { adminPage, waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import { NtlmService, ntlmMessage } from '../../support/auth/ntlm-service.ts'
import { dialPort, ENDPOINT, startAgent, startServer } from '../../support/piko/piko.ts'
import type { Wire } from '../../support/http/wire.ts'
import { lineValue } from '../../support/http/wire.ts'
import type { HostPort } from '#std/host-port.ts'

/** Only in HTTP/1: the life of a connection that has a login, NTLM's or Negotiate's. */

/** What a client gets over its connection: `200 user=alice`, `401`, … */
async function ask(client: Wire, fields = '', method = 'GET'): Promise<string> {
  client.send(
    `${method} / HTTP/1.1\r\nHost: a.example\r\nx-piko-endpoint: ${ENDPOINT}\r\n${fields}\r\n`,
  )
  const { status, body, lines } = await client.message()
  const offer = lineValue(lines, 'www-authenticate')
  return [status, body.toString() || offer].filter(Boolean).join(' ')
}

const login = (type: 1 | 3, user = ''): string =>
  `Authorization: NTLM ${ntlmMessage(type, user)}\r\n`

/** The whole handshake over one connection; what the last of its requests got. */
async function logIn(client: Wire, user: string): Promise<string> {
  await ask(client)
  await ask(client, login(1))
  return ask(client, login(3, user))
}

const alice = '200 user=alice'
const loggedOut = '401 NTLM'

/** How a client's login goes, and what another client sees then. */
async function outcome(
  proxy: HostPort,
): Promise<{ login: string; later: string; other: string[] }> {
  const a = await dialPort(proxy)
  const first = await logIn(a, 'alice')
  const later = await ask(a)
  const others = await Promise.all(
    Array.from({ length: 4 }, async () => ask(await dialPort(proxy))),
  )
  return { login: first, later, other: [...new Set(others)] }
}

const kept = { login: alice, later: alice, other: [loggedOut] }

test('a request with a Via header does not inherit the NTLM login of its connection', async () => {
  const service = await NtlmService.start()
  const node = await startServer()
  await startAgent(node.addresses.upstream, service)
  const client = await dialPort(node.addresses.proxy)
  expect(await logIn(client, 'alice')).toBe(alice)
  expect(await ask(client, 'Via: 1.1 proxy\r\n')).toBe(loggedOut)
  expect(await ask(client)).toBe(alice)
})

test('a client can hold NTLM logins for two endpoints on one connection', async () => {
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

test("when the tunnel that carries an NTLM login closes, the client's connection is closed too", async () => {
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

test("when a relayed NTLM login loses its tunnel, the client's next request closes its connection", async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  const agent = await startAgent(owner!.addresses.upstream, service)
  await waitForEndpoint(edge!, 'n1')
  const client = await dialPort(edge!.addresses.proxy)
  expect(await logIn(client, 'alice')).toBe(alice)
  // The second is known before the first is gone, so that the endpoint never disappears.
  await startAgent(owner!.addresses.upstream, service)
  await waitForEndpoint(edge!, 'n1', { upstreams: 2 })
  await agent.stop()
  client.send(`GET / HTTP/1.1\r\nHost: a\r\nx-piko-endpoint: ${ENDPOINT}\r\n\r\n`)
  expect(await client.rest()).toBe('')
  expect(await outcome(edge!.addresses.proxy)).toEqual(kept)
})

test('when a client disconnects, its NTLM-authenticated service connection is closed', async () => {
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await waitForEndpoint(edge!, 'n1')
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

test('curl authenticates with NTLM, both directly and through a relay', async ({ skip }) => {
  const { stdout: version } = spawnSync('curl', ['--version'], { encoding: 'utf8' })
  if (!version?.includes('NTLM')) skip('no curl with NTLM is installed (apt-get install curl)')
  const service = await NtlmService.start()
  const [owner, edge] = await startCluster(2)
  await startAgent(owner!.addresses.upstream, service)
  await startAgent(owner!.addresses.upstream, service)
  await waitForEndpoint(edge!, 'n1', { upstreams: 2 })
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
