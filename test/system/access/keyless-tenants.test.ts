import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { tenantSection } from '#io/auth/settings.ts'
import { toResolvedYaml } from '#io/config/describe/resolved-yaml.ts'
import { loadValue } from '#io/config/read/load-config.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'
import { startServer } from '../../support/piko/piko.ts'
import { runPiko } from '../../support/piko/run-piko.ts'
import { fetchEndpoint, startServing } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

const upstreamKey = makeSigningKey('HS256')
const proxyKey = makeSigningKey('ES256')
const KEYS = [
  `--upstream.auth.hmac-secret-key=${upstreamKey.verifier}`,
  `--proxy.auth.ecdsa-public-key=${proxyKey.verifier}`,
]

async function listen(node, tenantId: string, claim?: string, key = upstreamKey) {
  const token = await signToken(key, { piko: { tenant_id: claim } })
  const url = `http://127.0.0.1:${node.addresses.upstream.port}`
  return startServing(url, () => new Response(`of ${claim}`), { tenantId, token, tunnels: 1 })
}

async function request(node, tenantId: string, claim?: string, key = proxyKey) {
  const token = await signToken(key, { piko: { tenant_id: claim } })
  const headers = { authorization: `Bearer ${token}`, 'x-piko-tenant-id': tenantId }
  const response = await fetchEndpoint(node, '/', { headers })
  return response.ok ? response.text() : response.status
}

test.each(['API', 'config file'])(
  "a keyless tenant from the %s admits only the port's tokens that name it",
  async (source) => {
    const tenants = [{ id: 'acme' }, { id: 'globex' }]
    const yaml = JSON.stringify({ upstream: source === 'API' ? {} : { tenants } })
    const node = await startServer(KEYS, yaml)
    const api = new ApiClient(node)
    if (source === 'API') for (const body of tenants) await api.get('createTenant', { body })
    expect(await api.get('getTenant', { params: { id: 'acme' } })).toMatchObject({ keys: [] })

    await expect(listen(node, 'acme')).rejects.toThrow('401: unknown tenant')
    await expect(listen(node, 'acme', 'globex')).rejects.toThrow('401: unknown tenant')
    await expect(listen(node, '', 'initech')).rejects.toThrow('401: unknown tenant')
    await expect(listen(node, 'acme', 'acme', proxyKey)).rejects.toThrow('401: invalid token')
    await expect(listen(node, '', 'acme', proxyKey)).rejects.toThrow('401: invalid token')
    await listen(node, 'acme', 'acme')
    await listen(node, '', 'globex')

    await expect.poll(async () => request(node, 'acme', 'acme')).toBe('of acme')
    await expect.poll(async () => request(node, '', 'globex')).toBe('of globex')
    expect(await request(node, 'acme')).toBe(401)
    expect(await request(node, 'acme', 'globex')).toBe(401)
    expect(await request(node, 'acme', 'acme', upstreamKey)).toBe(401)
  },
)

test('a keyless tenant admits no token if the upstream port has no keys', async () => {
  const node = await startServer()
  await new ApiClient(node).get('createTenant', { body: { id: 'acme' } })
  await expect(listen(node, 'acme', 'acme')).rejects.toThrow('401: invalid token')
  await expect(listen(node, '', 'acme')).rejects.toThrow('401: invalid token')
})

test("only unsetting auth removes a tenant's last key", async () => {
  const api = new ApiClient(await startServer())
  const params = { id: 'acme' }
  const call = async (operation, body) => (await api.call(operation, { params, body })).status
  for (const auth of [{}, null, { hmac_secret_key: '' }, { issuers: [] }])
    expect(await call('putTenant', { auth })).toBe(400)
  expect(await call('putTenant', { auth: { hmac_secret_key: upstreamKey.verifier } })).toBe(200)
  expect(await call('putTenant', {})).toBe(400)
  expect(await call('updateTenant', { unset: ['auth.hmac_secret_key'] })).toBe(400)
  expect(await call('updateTenant', { unset: ['auth'] })).toBe(200)
  expect(await call('updateTenant', { set: { domains: ['acme.example.com'] } })).toBe(200)
  expect(await call('putTenant', {})).toBe(200)
  expect(await api.get('getTenant', { params })).toMatchObject({ keys: [] })
})

test('config check prints a keyless tenant without the auth section, so that it loads again', () => {
  const tenant = loadValue(tenantSection, { id: 'acme' })
  expect(toResolvedYaml(tenantSection, tenant)).not.toContain('auth')
})

test('the CLI creates a keyless tenant only if it is given no auth setting', async () => {
  const { addresses } = await startServer()
  const create = async (flags: string) =>
    runPiko(`tenant create acme ${flags} --server.url http://127.0.0.1:${addresses.admin.port}`)
  const file = join(makeStateDir(), 'acme.yaml')
  writeFileSync(file, 'auth: { hmac_secret_key: "" }')
  for (const flags of [`--file ${file}`, '--auth.hmac-secret-key=', '--auth.leeway 0'])
    expect((await create(flags)).stderr).toMatch(/auth has no key|is empty/)
  expect(await create('--limits.endpoints 1')).toMatchObject({ code: 0 })
})
