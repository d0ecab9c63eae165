import { expect, test } from 'vitest'
import { listen } from '#sdk/index.ts'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { cleanUp } from '../../support/runner/clean-up.ts'
import { startMember } from '../../support/piko/cluster.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { ENDPOINT, startServer, type RunningServer } from '../../support/piko/piko.ts'
import { fetchEndpoint, startNode, startServing } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Nodes that know no tenant: they never had one, forgot them, or have not heard of them yet. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const OF_ACME = { 'x-piko-tenant-id': 'acme' }
const LISTENER = { path: `/piko/v1/upstream/${ENDPOINT}`, upgrade: true, fields: OF_ACME }

test('a node without tenants or auth keys rejects requests and listeners that name a tenant', async () => {
  const { node, url } = await startNode()
  await startServing(url, () => new Response('of none'))
  const { proxy, upstream, admin } = node.addresses
  const refused = { status: 401, body: expect.stringContaining('unknown tenant') as string }
  const fields = { ...OF_ACME, 'x-piko-endpoint': ENDPOINT }

  expect(await tryAccess(proxy, { fields })).toMatchObject(refused)
  const tcp = { path: `/_piko/v1/tcp/${ENDPOINT}`, upgrade: true, fields: OF_ACME }
  expect(await tryAccess(proxy, tcp)).toMatchObject(refused)
  expect(await tryAccess(upstream, LISTENER)).toMatchObject(refused)

  const unnamed = await fetchEndpoint(node, '/', { headers: { 'x-piko-tenant-id': '' } })
  expect(await unnamed.text()).toBe('of none')
  expect(await tryAccess(admin, { path: '/metrics', fields: OF_ACME })).toMatchObject({
    status: 200,
  })
})

test('a node rejects requests for a host that belongs to a tenant it does not know', async () => {
  const key = makeSigningKey('HS256')
  const host = 'shop.acme.example'
  const acme = { id: 'acme', auth: { hmac_secret_key: key.verifier }, hosts: [host] }
  const knowing = await startServer([], JSON.stringify({ upstream: { tenants: [acme] } }))
  const unconfigured = await startServer([
    `--cluster.join=${formatHostPort(knowing.addresses.gossip)}`,
  ])
  const urlOf = ({ addresses }: RunningServer) => `http://${formatHostPort(addresses.upstream)}`
  const token = await signToken(key, { piko: { hosts: [host] } })
  const options = { tenantId: 'acme', token, tunnels: 1, hosts: [host] }
  await startServing(urlOf(knowing), () => new Response('of acme'), options)
  // The endpoint of the same name outside of tenants must not get the request either.
  await startServing(urlOf(unconfigured), () => new Response('of none'), { tunnels: 1 })
  const visit = async ({ addresses }: RunningServer) =>
    tryAccess(addresses.proxy, { fields: { host } })

  await expect.poll(async () => visit(knowing)).toMatchObject({ status: 200, body: 'of acme' })
  const refused = { status: 401, body: '{"error":"unknown tenant"}' }
  await expect.poll(async () => visit(unconfigured)).toMatchObject(refused)
  expect(
    await tryAccess(unconfigured.addresses.proxy, { fields: { host }, upgrade: true }),
  ).toMatchObject(refused)
  expect(await (await fetchEndpoint(unconfigured)).text()).toBe('of none')
})

test("a tenant's listener gets a retryable 503 from a node that has not synced the cluster's tenants yet", async () => {
  const key = makeSigningKey('HS256')
  const empty = await startMember('n1', [SECRET])
  const { upstream, gossip } = empty.addresses
  expect(await tryAccess(upstream, LISTENER)).toMatchObject({ status: 503, retryAfter: '1' })

  // With a token that is no function, a 401 would end the listener.
  const options = { tenantId: 'acme', token: await signToken(key, {}), tunnels: 1 }
  const listening = listen(ENDPOINT, { url: `http://${formatHostPort(upstream)}`, ...options })
  const other = await startServer([SECRET, `--cluster.join=${formatHostPort(gossip)}`])
  const body = { id: 'acme', auth: { hmac_secret_key: key.verifier } }
  await new ApiClient(other).get('createTenant', { body })
  const listener = await listening
  cleanUp(async () => listener.shutdown())

  const unknownTenant = { ...LISTENER, fields: { 'x-piko-tenant-id': 'globex' } }
  expect(await tryAccess(upstream, unknownTenant)).toMatchObject({ status: 401 })
})
