import { expect, test } from 'vitest'
import { ApiClient } from '../../support/admin/api-client.ts'
import { type ClusterMember, startCluster } from '../../support/piko/cluster.ts'
import { send } from '../../support/http/http-client.ts'
import { ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { fetchEndpoint, startServing } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'

const SECRET = ['--cluster.secret', 'a-secret-of-at-least-thirty-two-bytes']

async function apiWith(proxy: object): Promise<ApiClient> {
  return new ApiClient(await startServer([], JSON.stringify({ proxy })))
}

test('an access rule created on one node is enforced on another until it is deleted', async () => {
  const [first, second] = (await startCluster(2, { flags: SECRET })) as [
    ClusterMember,
    ClusterMember,
  ]
  const url = `http://127.0.0.1:${first.addresses.upstream.port}`
  await startServing(url, () => new Response('ok'), { tunnels: 1 })
  const status = async () => (await fetchEndpoint(second)).status
  await expect.poll(status).toBe(200)
  const api = new ApiClient(first)
  await api.get('putAccessRule', { params: { name: 'z' }, body: { endpoint: '*', allow: [] } })
  expect((await fetchEndpoint(first)).status).toBe(403)
  await expect.poll(status).toBe(403)

  const params = { name: 'a' }
  await api.get('putAccessRule', { params, body: { endpoint: ENDPOINT, allow: ['public'] } })
  await expect.poll(status).toBe(200)
  const listed = await new ApiClient(second).get('listAccessRules')
  expect(listed).toMatchObject({ rules: [{ name: 'a' }, { name: 'z' }] })
  await api.get('deleteAccessRule', { params })
  await expect.poll(status).toBe(403)
  expect(await api.call('deleteAccessRule', { params })).toMatchObject({ status: 404 })
})

test('an invalid or shadowed access rule is rejected with the reason', async () => {
  const api = await apiWith({ access: [{ endpoint: 'db-*', allow: [] }] })
  for (const [rule, status, error] of [
    [{ allow: ['token'] }, 400, 'allows "token", which needs keys in proxy.auth'],
    [{ allow: ['login'] }, 400, 'must also set "claims"'],
    [{ allow: ['oauth'], scopes: ['a'] }, 400, 'must also set "claims"'],
    [{ allow: ['login'], claims: { sub: ['a'] } }, 400, 'allows "login", which needs proxy.login'],
    [{ allow: ['basic'] }, 400, 'allows "basic" must also set "users_file"'],
    [{ path: '/a/../b' }, 400, 'path must be plain'],
    [{ networks: ['10.0.0.0/33'] }, 400, 'networks'],
    [{ claims: { groups: [] } }, 400, 'groups" must not be empty'],
    [{ networks: [] }, 400, '"networks" must not be empty'],
    [{ path: '' }, 400, '"path" must not be empty'],
    [{ tenant: '' }, 400, '"tenant" must not be empty'],
    [{ endpoint: 'wiki, www' }, 400, 'one rule for each'],
    [{ endpoint: 'https://wiki.example.com' }, 400, 'must be an endpoint ID'],
    [{ tenant: 'acme corp' }, 400, 'not a valid tenant ID'],
    [{ network: ['10.0.0.0/8'] }, 400, 'network'],
    [{ endpoint: 'db-1' }, 409, 'rule 1 overrides it'],
  ] as const) {
    const body = { endpoint: 'www', allow: [], ...rule }
    const response = await api.call('putAccessRule', { params: { name: 'a' }, body })
    expect(response).toMatchObject({ status, body: { error: expect.stringContaining(error) } })
  }
  expect(await api.get('listAccessRules')).toMatchObject({ rules: [{ endpoint: 'db-*' }] })
})

test('explainAccess lists the access rules that apply to a URL, and whom they allow', async () => {
  const forward = { allow: ['forward'], forward_url: 'http://piko:s3cret@127.0.0.1:1/' }
  const api = await apiWith({
    hosts: [{ host: 'graphs.example.com', endpoint: 'grafana' }],
    access: [
      { endpoint: 'grafana', path: '/health', allow: ['public'] },
      { endpoint: 'grafana', ...forward, claims: { groups: ['ops', 'dev'] }, rate: '5/s' },
    ],
  })
  const staff = 'callers accepted by the forward auth server, with groups ops or dev, up to 5/s'
  for (const [query, applied, admits] of [
    [{ url: 'https://graphs.example.com:8443/health?a' }, [1], 'everybody'],
    [{ url: 'https://Grafana.piko.example.com' }, [2], staff],
    [{ url: '/health/../admin', endpoint: 'grafana' }, [1, 2], staff],
    [{ url: '/_piko/v1/tcp/grafana' }, [1], 'nobody'],
    [{ url: 'https://grafana.example.com/', endpoint: 'other' }, [], 'everybody'],
  ] as const) {
    const explained = await api.get('explainAccess', { query })
    expect(explained).toMatchObject({ applied, admits })
    expect(JSON.stringify(explained)).not.toContain('s3cret')
  }
  for (const url of ['grafana', 'http://localhost:8000/']) {
    expect(await api.call('explainAccess', { query: { url } })).toMatchObject({ status: 400 })
  }
})

test('a restarted node enforces its stored access rules from the first request', async () => {
  const flags = ['--state-dir', makeStateDir()]
  const before = await startServer(flags)
  const rule = { params: { name: 'a' }, body: { endpoint: ENDPOINT, allow: [] } }
  expect(await new ApiClient(before).get('putAccessRule', rule)).toMatchObject({ durable: true })
  await before.stop()
  const { addresses } = await startServer(flags)
  expect((await send(addresses.proxy)).status).toBe(403)
})

test('an invalid stored access rule denies all requests to its endpoints, and is reported until it is fixed', async () => {
  const node = await startServer()
  const api = new ApiClient(node)
  const params = { name: 'old' }
  await api.get('putAccessRule', { params, body: { endpoint: 'a', allow: ['public'] } })
  const { records } = await api.get('exportRecords', { body: {} })
  const record = records.find(({ kind }) => kind === 'access-rule')
  const value = { ...record.value, endpoint: `www, ${ENDPOINT}` }
  const restore = { body: { records: [{ ...record, value }], overwrite: true } }
  const status = async () => (await send(node.addresses.proxy)).status
  const invalid = async () => (await api.get('listAccessRules', { query: { invalid: '' } })).rules

  await api.get('importRecords', restore)
  await expect.poll(status).toBe(403)
  expect(await invalid()).toMatchObject([
    { name: 'old', admits: 'nobody', invalid: expect.stringContaining('not be a list') },
  ])
  const listed = await runPiko(`rule list --output table ${atNode(node)}`)
  expect(listed.stdout).toContain('because the rule is invalid')
  const doctor = await runPiko(`server doctor ${atNode(node)}`)
  expect([doctor.code, doctor.stdout]).toEqual([1, expect.stringContaining('old is invalid')])
  const body = { endpoint: ENDPOINT, allow: ['public'] }
  const later = await api.call('putAccessRule', { params: { name: 'z' }, body })
  expect(later).toMatchObject({ status: 409 })

  await api.get('putAccessRule', { params, body })
  await expect.poll(status).toBe(502)
  expect(await invalid()).toEqual([])
  await api.get('importRecords', restore)
  await expect.poll(status).toBe(403)
  await api.get('deleteAccessRule', { params })
  await expect.poll(status).toBe(502)
})

test('a tenant with an empty audience is rejected by the API, but still loads if an earlier release stored it', async () => {
  const api = new ApiClient(await startServer())
  const params = { id: 'acme' }
  const auth = { hmac_secret_key: 'k'.repeat(32), rsa_public_key: '' }
  await api.get('putTenant', { params, body: { auth, domains: [] } })
  const { records } = await api.get('exportRecords', { body: {} })
  const record = records.find(({ kind }) => kind === 'tenant')
  for (const [i, audience] of ['', ' '].entries()) {
    const settings = { auth: { ...auth, audience }, domains: [`${i}.example.com`] }
    expect(await api.call('putTenant', { params, body: settings })).toMatchObject({ status: 400 })
    const old = { ...record, value: { ...record.value, settings } }
    await api.get('importRecords', { body: { records: [old], overwrite: true } })
    expect(await api.get('getTenant', { params })).toMatchObject({ domains: settings.domains })
  }
})

test('PATCH changes only the named settings, and never loses a concurrent update', async () => {
  const apis = (await startCluster(2, { flags: SECRET })).map((node) => new ApiClient(node))
  const [api] = apis
  const params = { name: 'a' }
  const patch = async (body, query) => api.call('updateAccessRule', { params, body, query })
  const read = async () => (await api.get('listAccessRules')).rules[0]
  expect((await patch({})).status).toBe(404)
  const rule = { endpoint: 'a', allow: ['forward'], forward_url: 'http://127.0.0.1:1/?key=secret' }
  await api.get('putAccessRule', { params, body: { ...rule, tenant: 'acme', path: '/a' } })
  expect((await patch({ unset: ['path'] }, { dry_run: 'true' })).body.dry_run).toBe(true)
  for (const body of [
    { unset: ['allow'] },
    { unset: ['forward_url'] },
    { set: { path: '' } },
    { set: { path: '/b' }, unset: ['path'] },
  ]) {
    expect((await patch(body)).status).toBe(400)
  }
  await patch({ set: { endpoint: 'b' }, unset: [] })
  expect(await read()).toMatchObject({ endpoint: 'b', tenant: 'acme', path: '/a' })
  await patch({ set: { endpoint: 'a' }, unset: ['tenant', 'path'] })
  expect((await api.get('putAccessRule', { params, body: rule })).effect.changes).toEqual([])

  const sets = [{ path: '/c' }, { endpoint: 'c' }]
  const results = await Promise.all(
    sets.map(async (set, i) => apis[i].call('updateAccessRule', { params, body: { set } })),
  )
  const accepted = sets.filter((_, i) => results[i].status !== 409)
  expect(accepted).not.toEqual([])
  await expect.poll(read).toMatchObject(Object.assign({}, ...accepted))
})
