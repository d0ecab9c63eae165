import { once } from 'node:events'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { type ClusterMember, startCluster, startMember } from '../../support/piko/cluster.ts'
import { startServer } from '../../support/piko/piko.ts'
import { fetchEndpoint, startServing } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** Tenants that operators make at run time, beside those of the configuration. */

const SECRET = '--cluster.secret=a-secret-of-at-least-thirty-two-bytes'
const key = makeSigningKey('HS256')
const other = makeSigningKey('ES256')

const urlOf = ({ addresses }: ClusterMember) => `http://127.0.0.1:${addresses.upstream.port}`

test('a tenant created on one node is served by every node until it is deleted', async () => {
  const [first, second] = (await startCluster(2, { flags: [SECRET] })) as [
    ClusterMember,
    ClusterMember,
  ]
  const api = new ApiClient(first)
  const params = { id: 'acme' }
  const settings = { auth: { hmac_secret_key: key.verifier }, limits: { connections: 1 } }
  await api.get('createTenant', { body: { ...params, ...settings } })
  const seen = async () => (await new ApiClient(second).call('getTenant', { params })).status
  await expect.poll(seen).toBe(200)

  const listen = async (text: string, tenantId: string, token: string) =>
    startServing(urlOf(second), () => new Response(text), { tenantId, token, tunnels: 1 })
  const token = await signToken(key, { sub: 'vm1' })
  const failed = once(await listen('of acme', 'acme', token), 'error')
  // What holds for listeners outside of tenants does not change.
  await listen('of none', '', '')
  const texts = async () => {
    const named = await fetchEndpoint(first, '/', { headers: { 'x-piko-tenant-id': 'acme' } })
    return [await named.text(), await (await fetchEndpoint(first)).text()]
  }
  await expect.poll(texts).toEqual(['of acme', 'of none'])
  const foreign = await signToken(other, {})
  await expect(listen('', 'acme', foreign)).rejects.toThrow('401: invalid token')
  await expect(listen('', 'globex', token)).rejects.toThrow('401: unknown tenant')
  await second.log.logged('upstream connected', 2)

  const isFull = async () => {
    const { nodes } = await api.get<{ nodes: { tenants: object[] }[] }>('getLimits')
    return nodes[1]?.tenants
  }
  expect(await isFull()).toMatchObject([{ id: 'acme', connections: { used: 1, limit: 1 } }])
  await api.get('putTenant', { params, body: { ...settings, limits: { connections: 5 } } })
  await expect.poll(isFull).toMatchObject([{ id: 'acme', connections: { used: 1, limit: 5 } }])
  expect(JSON.stringify(await api.get('listTenants'))).not.toContain(key.verifier)
  expect(JSON.stringify(first.log.fieldsOf('admin action'))).not.toContain(key.verifier)

  await api.get('deleteTenant', { params })
  expect(await failed).toMatchObject([{ message: '401: unknown tenant' }])
  // Its clients do not reach the endpoint of the same name outside of tenants.
  const gone = await fetchEndpoint(first, '/', { headers: { 'x-piko-tenant-id': 'acme' } })
  expect([gone.status, await gone.json()]).toEqual([401, { error: 'unknown tenant' }])
  expect(await (await fetchEndpoint(first)).text()).toBe('of none')
})

/** Two nodes that took their writes apart, and are one cluster from the returned call on. */
async function startApart(): Promise<[ClusterMember, ClusterMember, () => Promise<unknown>]> {
  const nodes = await Promise.all([startMember('n1', [SECRET]), startMember('n2', [SECRET])])
  const join = nodes.map(({ addresses }) => formatHostPort(addresses.gossip)).join(',')
  return [...nodes, async () => startMember('n3', [SECRET, `--cluster.join=${join}`])]
}

test('when a tenant is recreated with new keys, a node that missed the deletion still closes the old tunnels', async () => {
  const [first, second, unite] = await startApart()
  const acme = (auth: object) => ({ body: { id: 'acme', auth } })
  await new ApiClient(first).get('createTenant', acme({ hmac_secret_key: key.verifier }))
  const options = { tenantId: 'acme', token: await signToken(key, {}), tunnels: 1 }
  const failed = once(await startServing(urlOf(first), () => new Response(''), options), 'error')

  await new ApiClient(second).get('createTenant', acme({ ecdsa_public_key: other.verifier }))
  await unite()
  expect(await failed).toMatchObject([{ message: '401: invalid token' }])
})

test('a tunnel is closed when its tenant no longer permits its host, and other tunnels stay open', async () => {
  const node = await startMember('n1')
  const put = async (hosts: string[]) => {
    const body = { auth: { hmac_secret_key: key.verifier }, hosts }
    await new ApiClient(node).get('putTenant', { params: { id: 'acme' }, body })
  }
  await put(['*.acme.com'])
  const token = await signToken(key, { piko: { hosts: ['*.acme.com'] } })
  const claim = async (host: string) => {
    const options = { tenantId: 'acme', token, tunnels: 1, hosts: [host] }
    return startServing(urlOf(node), () => new Response(host), options)
  }
  await claim('kept.acme.com')
  const failed = once(await claim('lost.acme.com'), 'error')

  await put(['kept.acme.com'])
  expect(await failed).toMatchObject([{ message: '403: host not permitted: lost.acme.com' }])
  expect(node.log.fieldsOf('upstream connected')).toHaveLength(2)
  const kept = await fetchEndpoint(node, '/', { headers: { 'x-piko-tenant-id': 'acme' } })
  expect(await kept.text()).toBe('kept.acme.com')
})

test('a domain conflict between two tenants blocks updates to those two tenants only', async () => {
  const [first, second, unite] = await startApart()
  const put = async (node: ClusterMember, id: string, domains: string[]) => {
    const body = { auth: { hmac_secret_key: key.verifier }, domains }
    return (await new ApiClient(node).call('putTenant', { params: { id }, body })).status
  }
  await put(first, 'acme', ['shop.example.com'])
  await put(second, 'globex', ['shop.example.com'])
  await unite()
  const params = { id: 'globex' }
  await expect
    .poll(async () => (await new ApiClient(first).call('getTenant', { params })).status)
    .toBe(200)

  expect(await put(first, 'initech', ['initech.example.com'])).toBe(200)
  expect(await put(first, 'acme', ['shop.example.com'])).toBe(409)
  expect(await put(first, 'globex', [])).toBe(200)
  expect(await put(first, 'acme', ['shop.example.com'])).toBe(200)
})

test('a tenant in the config file cannot be changed through the API, and invalid tenants are rejected with a reason', async () => {
  const auth = `{ hmac_secret_key: ${key.verifier} }`
  const yaml = `upstream: { tenants: [{ id: acme, auth: ${auth}, domains: [acme.example.com] }] }`
  const api = new ApiClient(await startServer([], yaml))
  const put = async (id: string, body: object) => {
    const answer = await api.call('putTenant', { params: { id }, body })
    return [answer.status, (answer.body as { error: string }).error]
  }
  const settings = { auth: { hmac_secret_key: key.verifier } }
  const wins = 'the tenant "acme" is defined in the config file; change or remove it there'
  expect(await put('acme', settings)).toEqual([409, wins])
  expect(await api.call('deleteTenant', { params: { id: 'acme' } })).toMatchObject({ status: 409 })
  expect(await put('globex', { auth: {} })).toEqual([
    400,
    'auth needs a key, a JWKS or an issuer, or must be omitted',
  ])
  expect(await put('globex', { ...settings, domains: ['acme.example.com'] })).toEqual([
    409,
    'the domain acme.example.com already belongs to another tenant',
  ])
  const file = { auth: { hmac_secret_key_file: '/etc/passwd' } }
  expect(await put('globex', file)).toMatchObject([
    400,
    expect.stringContaining('"auth" contains the unknown field'),
  ])
  const set = { auth: { jwks: { endpoint: 'file:///etc/passwd' } } }
  expect(await put('globex', set)).toMatchObject([400, expect.stringContaining('must match')])
})

test('a tenant record of exactly 64 KiB is accepted, and one byte more gets 413', async () => {
  const api = new ApiClient(await startServer())
  const put = async (issuer: string) => {
    const body = { auth: { hmac_secret_key: key.verifier, issuer } }
    return api.call('putTenant', { params: { id: 'acme' }, body })
  }
  const refused = await put('x'.repeat(65_536))
  const { error } = refused.body as { error: string }
  const bytes = Number(/has (\d+) bytes, 65536 are allowed/.exec(error)?.[1])
  expect(refused.status).toBe(413)
  const longest = 65_536 - (bytes - 65_536)
  expect(await put('x'.repeat(longest))).toMatchObject({ status: 200 })
  expect(await put('x'.repeat(longest + 1))).toMatchObject({ status: 413 })
})

test('an update keeps the settings that it does not name, and never removes the last key', async () => {
  const node = await startServer()
  const api = new ApiClient(node)
  const params = { id: 'acme' }
  const update = async (body) => (await api.call('updateTenant', { params, body })).status
  expect(await update({})).toBe(404)
  const auth = { hmac_secret_key: key.verifier, audience: 'piko' }
  await api.get('putTenant', { params, body: { auth, limits: { endpoints: 3 } } })
  const unset = ['auth.hmac_secret_key']
  expect(await update({ unset })).toBe(400)
  expect(await update({ set: { auth: { rsa_public_key: '' } } })).toBe(400)
  expect(await update({ set: { limits: { endpoints: 1 } }, unset: ['limits.endpoints'] })).toBe(400)
  const set = { auth: { ecdsa_public_key: other.verifier }, limits: { connections: 2 } }
  expect(await update({ set, unset })).toBe(200)
  expect(await api.get('getTenant', { params })).toMatchObject({
    keys: ['ecdsa'],
    limits: { endpoints: 3, connections: 2 },
  })
  const listen = async (claims) =>
    startServing(urlOf(node), () => new Response(), {
      tenantId: 'acme',
      token: await signToken(other, claims),
    })
  await expect(listen({})).rejects.toThrow('401')
  await listen({ aud: 'piko' })
})
