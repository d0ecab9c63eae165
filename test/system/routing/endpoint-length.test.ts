import { onTestFinished, expect, test } from 'vitest'
import { dial as dialEndpoint, listen } from '#sdk/index.ts'
import { waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { startAgent } from '../../support/piko/piko.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../../support/auth/token-keys.ts'

/**
 * An endpoint id and the tenant's have to fit into the preamble of a relay together. What does not
 * is refused in the same words wherever it comes in, at every node.
 */

const acme = makeSigningKey('HS256')
const TENANTS = `
upstream:
  tenants:
    - id: acme
      auth: { hmac_secret_key: ${acme.verifier} }
`

async function service(): Promise<HttpService> {
  const started = await HttpService.start((_request, response) => void response.end('here'))
  onTestFinished(async () => started.close())
  return started
}

async function twoNodes(yaml = ''): Promise<[ClusterMember, ClusterMember]> {
  return (await startCluster(2, { yaml })) as [ClusterMember, ClusterMember]
}

test.each([
  ['255 letters', 'x'.repeat(255)],
  ['255 bytes with multi-byte letters', `${'ü'.repeat(127)}x`],
])('an endpoint id of %s works directly and through a relay', async (_what, endpointId) => {
  const [owner, other] = await twoNodes()
  await startAgent(owner.addresses.upstream, await service(), { endpointId })
  await waitForEndpoint(other, 'n1', { endpointId })
  const headers = { 'x-piko-endpoint': Buffer.from(endpointId).toString('latin1') }
  for (const { addresses } of [owner, other]) {
    expect((await send(addresses.proxy, { headers })).status).toBe(200)
  }
})

test.each([
  ['256 letters', 'x'.repeat(256)],
  ['128 two-byte letters', 'ü'.repeat(128)],
  ['1000 letters', 'x'.repeat(1_000)],
])(
  'an endpoint id of %s is rejected on every route, with an error that states the limit',
  async (_what, id) => {
    const nodes = await twoNodes()
    const inPath = encodeURIComponent(id)
    const error = '{"error":"endpoint id is longer than 255 bytes"}'
    const refused = { status: 400, body: expect.stringContaining(error) }
    for (const { addresses } of nodes) {
      const route = { path: `/piko/v1/upstream/${inPath}`, upgrade: true }
      expect(await tryAccess(addresses.upstream, route)).toMatchObject(refused)
      const fields = { 'x-piko-endpoint': Buffer.from(id).toString('latin1') }
      expect(await tryAccess(addresses.proxy, { fields })).toMatchObject(refused)
      const tcp = { path: `/_piko/v1/tcp/${inPath}`, upgrade: true }
      expect(await tryAccess(addresses.proxy, tcp)).toMatchObject(refused)
    }
    const [{ addresses }] = nodes
    const url = `http://127.0.0.1:${addresses.upstream.port}`
    await expect(listen(id, { url })).rejects.toMatchObject({ status: 400 })
    const dialUrl = `http://127.0.0.1:${addresses.proxy.port}`
    await expect(dialEndpoint(id, { url: dialUrl })).rejects.toMatchObject({ status: 400 })
  },
)

test("a tenant's id counts towards the length limit of its endpoint ids", async () => {
  const nodes = await twoNodes(TENANTS)
  const [owner, other] = nodes
  const token = await signToken(acme, { exp: secondsFromNow(300), piko: {} })
  const endpointId = 'x'.repeat(250)
  const flags = ['--connect.tenant-id', 'acme', '--connect.token', token]
  await startAgent(owner.addresses.upstream, await service(), { endpointId, flags })
  await waitForEndpoint(other, 'n1', { endpointId: `acme\u001f${endpointId}` })
  const tenant = { 'x-piko-tenant-id': 'acme', 'x-piko-authorization': `Bearer ${token}` }
  const error = 'endpoint id is longer than 250 bytes, the limit for tenant acme'
  const refused = { status: 400, body: expect.stringContaining(JSON.stringify({ error })) }
  for (const { addresses } of nodes) {
    const headers = { ...tenant, 'x-piko-endpoint': endpointId }
    expect((await send(addresses.proxy, { headers })).status).toBe(200)
    const fields = { ...tenant, 'x-piko-endpoint': `${endpointId}x` }
    expect(await tryAccess(addresses.proxy, { fields })).toMatchObject(refused)
    const tcp = { path: `/_piko/v1/tcp/${endpointId}x`, fields: tenant, upgrade: true }
    expect(await tryAccess(addresses.proxy, tcp)).toMatchObject(refused)
    const route = { path: `/piko/v1/upstream/${endpointId}x`, fields: tenant, upgrade: true }
    expect(await tryAccess(addresses.upstream, route)).toMatchObject(refused)
  }
})
