import { expect, test } from 'vitest'
import { startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { dialPort, startAgent, startServer } from '../../support/piko/piko.ts'
import type { RunningAgent, RunningServer } from '../../support/piko/piko.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Domains of their own for endpoints: `proxy.hosts`. */

const HOSTS = `proxy:
  hosts:
    - host: app.customer.com
      endpoint: Shop
    - host: Bücher.example
      endpoint: books
    - host: '*.eu.example.com'
      endpoint: '{1}'
`

/** A service that says its name, registered at a node under this endpoint id. */
async function register(
  node: RunningServer,
  endpointId: string,
  flags: readonly string[] = [],
): Promise<void> {
  const service = await HttpService.start((_request, response) => {
    response.end(endpointId)
  })
  const before = node.log.count('upstream connected')
  await startAgent(node.addresses.upstream, service, { endpointId, flags })
  await node.log.logged('upstream connected', before + 1)
}

async function ask(node: RunningServer, host: string, fields = ''): Promise<string> {
  const client = await dialPort(node.addresses.proxy)
  client.send(`GET / HTTP/1.1\r\nHost: ${host}\r\n${fields}\r\n`)
  const { status, body } = await client.message()
  return status === 200 ? body.toString() : `${status}`
}

test.each([
  ['app.customer.com', 'Shop'],
  ['APP.Customer.COM.:8000', 'Shop'],
  ['xn--bcher-kva.example', 'books'],
  ['books.eu.example.com', 'books'],
  ['shop.eu.example.com', 'Shop'],
  // No rule: the first label.
  ['books.piko.example.com', 'books'],
])('a request for the host %s is routed to the endpoint %s', async (host, endpointId) => {
  const node = await startServer([], HOSTS)
  await register(node, 'Shop')
  await register(node, 'books')
  expect(await ask(node, host)).toBe(endpointId)
})

test('x-piko-endpoint takes precedence over the host, unless proxy.endpoint_header is false', async () => {
  const field = 'x-piko-endpoint: books\r\n'
  const node = await startServer([], HOSTS)
  const strict = await startServer(['--proxy.endpoint-header=false'], HOSTS)
  for (const each of [node, strict]) {
    await register(each, 'Shop')
    await register(each, 'books')
  }
  expect(await ask(node, 'app.customer.com', field)).toBe('books')
  expect(await ask(strict, 'app.customer.com', field)).toBe('Shop')
  expect(await ask(strict, 'localhost', field)).toBe('400')
})

test('a token must permit the endpoint that a custom domain maps to', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer(['--proxy.auth.hmac-secret-key', key.verifier], HOSTS)
  await register(node, 'Shop')
  const askAs = async (endpointId: string) => {
    const token = await signToken(key, { piko: { endpoints: [endpointId] } })
    return ask(node, 'app.customer.com', `Authorization: Bearer ${token}\r\n`)
  }
  expect(await askAs('Shop')).toBe('Shop')
  for (const other of ['app', 'shop', 'books']) expect(await askAs(other)).toBe('401')
})

test("a custom domain routes to its tenant's endpoint, and a header cannot select another tenant", async () => {
  const [acme, other] = [makeSigningKey('HS256'), makeSigningKey('HS256')]
  const yaml = `proxy:
  hosts:
    - host: app.customer.com
      endpoint: shop
      tenant: acme
upstream:
  tenants:
    - id: acme
      auth:
        hmac_secret_key: ${acme.verifier}
    - id: other
      auth:
        hmac_secret_key: ${other.verifier}
`
  const node = await startServer([], yaml)
  const token = await signToken(acme, {})
  await register(node, 'shop', ['--connect.tenant-id', 'acme', '--connect.token', token])
  expect(await ask(node, 'app.customer.com')).toBe('shop')
  expect(await ask(node, 'app.customer.com', 'x-piko-tenant-id: acme\r\n')).toBe('shop')
  expect(await ask(node, 'app.customer.com', 'x-piko-tenant-id: other\r\n')).toBe('401')
})

/** Claims of listeners. */

const KEY = makeSigningKey('HS256')

async function claim(
  node: RunningServer,
  endpointId: string,
  hosts: string,
  permitted = hosts.split(','),
): Promise<RunningAgent> {
  const token = await signToken(KEY, { piko: { endpoints: [endpointId], hosts: permitted } })
  const service = await HttpService.start((_request, response) => {
    response.end(endpointId)
  })
  const flags = ['--hosts', hosts, '--connect.token', token]
  return startAgent(node.addresses.upstream, service, { endpointId, flags })
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  while (!(await condition())) await new Promise(setImmediate)
}

test('a host claimed by a listener is routed on every node', async () => {
  const flags = ['--upstream.auth.hmac-secret-key', KEY.verifier]
  const [owner, other] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  await claim(owner, 'shop', 'App.customer.com,*.shops.example')
  for (const node of [owner, other]) {
    await until(async () => (await ask(node, 'app.customer.com')) === 'shop')
    expect(await ask(node, 'anna.shops.example:8000')).toBe('shop')
  }
})

test('a claim for a host that the token does not permit is rejected and logged', async () => {
  const node = await startServer(['--upstream.auth.hmac-secret-key', KEY.verifier])
  const agent = await claim(node, 'shop', 'bank.example', ['*.customer.com'])
  const refused = 'refused by the server; giving up'
  await agent.log.logged(refused)
  expect(agent.log.fieldsOf(refused)).toMatchObject([
    { reason: '403: host not permitted: bank.example' },
  ])
  expect(node.log.fieldsOf('listener refused')).toMatchObject([
    { 'endpoint-id': 'shop', status: 403, reason: 'host not permitted: bank.example' },
  ])
})

test('when two endpoints claim the same host, one wins and the other gets a notice', async () => {
  const flags = ['--upstream.auth.hmac-secret-key', KEY.verifier]
  const [first, second] = (await startCluster(2, { flags })) as [ClusterMember, ClusterMember]
  await claim(first, 'alpha', 'app.customer.com')
  await until(async () => (await ask(second, 'app.customer.com')) === 'alpha')
  const loser = await claim(second, 'beta', 'app.customer.com')
  const told = 'some claimed hosts are already routed to other endpoints: app.customer.com (alpha)'
  await loser.log.logged('notice of a node')
  expect(loser.log.fieldsOf('notice of a node')).toMatchObject([{ notice: told }])
  expect(second.log.count(told)).toBe(1)
  for (const node of [first, second]) expect(await ask(node, 'app.customer.com')).toBe('alpha')
})
