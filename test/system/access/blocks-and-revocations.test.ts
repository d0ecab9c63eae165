import { once } from 'node:events'
import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { type ClusterMember, metricOf, startCluster } from '../../support/piko/cluster.ts'
import { ENDPOINT } from '../../support/piko/piko.ts'
import { fetchEndpoint, startListener, startServing } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** What an operator does on one node is in force on all of them. */

const SECRET = ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes']
const key = makeSigningKey('ES256')

const urlOf = ({ addresses }: ClusterMember) => `http://127.0.0.1:${addresses.upstream.port}`

async function threeNodes(flags: readonly string[] = []) {
  return (await startCluster(3, { flags: [...SECRET, ...flags] })) as [
    ClusterMember,
    ClusterMember,
    ClusterMember,
  ]
}

test('a blocked endpoint returns 403 on other nodes and loses its tunnel, and works again once unblocked', async () => {
  const [first, second, third] = await threeNodes()
  await startServing(urlOf(third), () => new Response('ok'), { tunnels: 1 })
  const status = async () => (await fetchEndpoint(second)).status
  await expect.poll(status).toBe(200)

  const api = new ApiClient(first)
  const params = { id: ENDPOINT }
  const blocked = await api.get('blockEndpoint', { params, body: { for: '1h', reason: 'abuse' } })
  expect(blocked).toMatchObject({ durable: false })
  await expect.poll(status).toBe(403)
  // The endpoint counts them: its page tells why clients get nothing.
  const refused = `piko_endpoint_errors_total{endpoint="${ENDPOINT}",reason="refused"}`
  expect(await metricOf(second, refused)).toBeGreaterThan(0)
  await third.log.logged('upstream disconnected')
  const block = { endpoint_id: ENDPOINT, tenant_id: '', reason: 'abuse' }
  expect(await new ApiClient(third).get('listBlocks')).toMatchObject({ blocks: [block] })

  await new ApiClient(second).get('unblockEndpoint', { params })
  await expect.poll(status).toBe(200)
  const unblocked = async () => (await api.call('unblockEndpoint', { params })).status
  await expect.poll(unblocked).toBe(404)
  expect(first.log.fieldsOf('admin action')[0]).toMatchObject({
    operation: 'blockEndpoint',
    'target-id': ENDPOINT,
    caller: 'local',
    duration: '1h',
    'block-reason': 'abuse',
    outcome: 'done',
  })
})

test('revoking a subject rejects its token cluster-wide and closes its tunnels, but a newer token works', async () => {
  const flags = ['--upstream.auth.ecdsa-public-key', key.verifier]
  const [first, , third] = await threeNodes(flags)
  const issuedAt = Math.floor(Date.now() / 1_000)
  const claims = { sub: 'device-1', iat: issuedAt }
  const listener = await startListener(urlOf(third), {
    token: await signToken(key, claims),
    tunnels: 1,
  })
  await startListener(urlOf(third), {
    token: await signToken(key, { ...claims, sub: 'device-2' }),
    tunnels: 1,
  })
  const failed = once(listener, 'error')
  const api = new ApiClient(first)
  expect(await api.get('revokeTokens', { body: { sub: 'device-1' } })).toEqual({
    id: 'sub:device-1',
    tunnels: 1,
    tcp_connections: 0,
    websockets: 0,
    streams: 0,
    durable: false,
  })
  await third.log.logged('upstream disconnected')
  expect(await failed).toMatchObject([{ status: 401, message: '401: revoked token' }])
  expect(third.log.count('upstream disconnected')).toBe(1)
  const later = await signToken(key, { sub: 'device-1', iat: issuedAt + 60 })
  await startListener(urlOf(third), { token: later, tunnels: 1 })

  expect(first.log.fieldsOf('admin action')[0]).toMatchObject({ 'revoked-sub': 'device-1' })
  const params = { id: 'sub:device-1' }
  expect(await api.get('listRevocations')).toMatchObject({ revocations: [params] })
  await api.get('restoreTokens', { params })
  expect(await api.get('listRevocations')).toEqual({ revocations: [] })
})

test('a revocation requires cluster.secret and either a jti or a sub, and a block cannot name an unknown tenant', async () => {
  const [, second] = (await startCluster(2)) as [ClusterMember, ClusterMember]
  const refused = await new ApiClient(second).call('revokeTokens', { body: { jti: 'a' } })
  expect(refused).toMatchObject({
    status: 409,
    body: { error: expect.stringContaining('cluster.secret') as string },
  })
  const neither = await new ApiClient(second).call('revokeTokens')
  expect(neither).toMatchObject({
    status: 400,
    body: { error: expect.stringContaining('give exactly one of "jti"') },
  })
  const foreign = await new ApiClient(second).call('blockEndpoint', {
    params: { id: ENDPOINT },
    query: { tenant: 'acme' },
  })
  expect(foreign).toMatchObject({
    status: 404,
    body: { error: expect.stringContaining('no tenant "acme"') },
  })
})
