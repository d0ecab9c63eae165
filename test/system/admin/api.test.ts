import { readFileSync } from 'node:fs'
import { Validator } from '@seriousme/openapi-schema-validator'
import { expect, test } from 'vitest'
import { ApiClient, OPERATION_IDS } from '../../support/admin/api-client.ts'
import { startCluster } from '../../support/piko/cluster.ts'
import type { ClusterMember } from '../../support/piko/cluster.ts'
import { enrollAt, makeJoinKey, startEnrollingNode } from '../../support/piko/enrollment.ts'
import { send } from '../../support/http/http-client.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { ENDPOINT, startServer } from '../../support/piko/piko.ts'
import { makeRelease, makeRollback } from '../../support/piko/releases.ts'
import { startListener } from '../../support/piko/sdk.ts'
import { makeSigningKey, signToken } from '../../support/auth/token-keys.ts'

/** The API of the admin port, held against docs/reference/openapi.json. */

test('the OpenAPI document is valid', async () => {
  const text = readFileSync('docs/reference/openapi.json', 'utf8')
  expect(await new Validator().validate(text)).toEqual({ valid: true })
})

test('every API operation responds as the OpenAPI document specifies, across a two-node cluster', async () => {
  const release = makeRelease()
  const nodes = (await startCluster(2, {
    flags: ['--cluster.secret=a-secret-of-at-least-thirty-two-bytes', ...release.flags],
    yaml: 'proxy: {tcp_port_range: 21000-21999}',
  })) as [ClusterMember, ClusterMember]
  const url = `http://127.0.0.1:${nodes[1].addresses.upstream.port}`
  await startListener(url, { name: 'vm1', labels: { region: 'eu' }, tunnels: 1 })
  const api = new ApiClient(nodes[0])

  await expect
    .poll(async () => api.get('getCluster'))
    .toMatchObject({
      node_id: 'n1',
      nodes: { active: 2, unreachable: 0, left: 0 },
      agreeing_nodes: 2,
      endpoints: 1,
      tunnels: 1,
    })
  expect(await api.get('listNodes')).toMatchObject({
    nodes: [
      { id: 'n1', tunnels: 0, report: { tunnels: 0, sees: { n1: 'active', n2: 'active' } } },
      { id: 'n2', tunnels: 1, report: { tunnels: 1, sees: { n1: 'active', n2: 'active' } } },
    ],
  })
  expect(await api.get('getNode', { params: { id: 'n2' } })).toMatchObject({ id: 'n2' })
  expect(await api.get('getNode', { params: { id: 'local' } })).toMatchObject({ id: 'n1' })

  expect(await api.get('listProblems')).toEqual({ problems: [], missing_nodes: [] })
  expect(await api.get('listKeys')).toMatchObject({ missing_nodes: [] })

  const { port } = nodes[0].addresses.proxy
  const ports = { proxy: { port, tls: false, needs_token: false }, upstream: { tls: false } }
  expect(await api.get('getAddresses')).toMatchObject(ports)

  const node = { params: { id: 'n2' } }
  expect(await api.get('rebalanceNode', node)).toEqual({ id: 'n2', moving: 0 })
  expect(await api.get('listMembers')).toMatchObject({ decided_by: 'nodes' })
  expect(await api.get('forgetMembers')).toMatchObject({ forgotten: [] })

  const endpoint = { id: ENDPOINT, tenant_id: '', state: 'online', tunnels: 1, nodes: ['n2'] }
  const agent = { name: 'vm1', labels: { region: 'eu' } }
  const tunnel = { endpoint_id: ENDPOINT, node_id: 'n2', agent, in_flight: 0, requests: 0 }
  expect(await api.get('listEndpoints')).toMatchObject({ endpoints: [endpoint], total: 1 })
  const detail = await api.get<{ connected: { id: string }[] }>('getEndpoint', {
    params: { id: ENDPOINT },
  })
  expect(detail).toMatchObject({ ...endpoint, connected: [tunnel], missing_nodes: [] })
  expect(await api.get('listTunnels', { query: { q: 'REGION=eu' } })).toMatchObject({
    tunnels: [tunnel],
    total: 1,
  })
  const listed = { ...agent, state: 'online', endpoints: [ENDPOINT], nodes: ['n2'] }
  expect(await api.get('listAgents')).toMatchObject({ agents: [listed], total: 1 })
  expect(await api.get('listAgentVersions')).toMatchObject({ versions: [{ group: '', online: 1 }] })
  expect(await api.get('getAgent', { params: { name: 'vm1' } })).toMatchObject(listed)
  const params = { id: detail.connected[0]?.id ?? '' }
  expect(await api.get('getTunnel', { params })).toMatchObject(tunnel)
  expect(await api.get('disconnectTunnel', { params })).toMatchObject({ in_flight: 0 })
  await nodes[1].log.logged('upstream disconnected')
  expect(await api.call('getTunnel', { params })).toMatchObject({ status: 404 })
  expect(await api.get('drainNode', node)).toMatchObject({ draining: true })
  expect(await api.get('undoDrain', node)).toMatchObject({ draining: false })

  const seen = api.events<{ requests: object[] }>('watchRequests', {
    query: { endpoint: 'nothing', status: '5xx' },
  })
  const first = seen.next()
  let isSeen = false
  void first.then(() => (isSeen = true))
  const headers = { 'x-piko-endpoint': 'nothing', cookie: 's3cret' }
  const ask = async (): Promise<boolean> => {
    await send(nodes[1].addresses.proxy, { path: '/a?token=s3cret', headers })
    return isSeen
  }
  await expect.poll(ask).toBe(true)
  const { value } = await first
  const refused = { endpoint_id: 'nothing', node_id: 'n2', path: '/a', cause: 'no_upstreams' }
  expect(value?.requests[0]).toMatchObject(refused)
  expect(JSON.stringify(value)).not.toContain('s3cret')
  await seen.return()

  const { points } = await api.get<{ points: object[] }>('getTraffic')
  expect(points).toHaveLength(90)
  expect(await api.get('getEndpointTraffic')).toMatchObject({ missing_nodes: [] })
  expect(await api.get('getUsage', { query: { from: '2026-01-01T00:00:00Z' } })).toMatchObject({
    from: '2026-01-01T00:00:00.000Z',
    tenants: [{ tenant_id: '' }],
    missing_nodes: [],
  })
  const wrongTime = { query: { from: 'yesterday' } }
  expect(await api.call('getUsage', wrongTime)).toMatchObject({ status: 400 })
  expect(await api.get('getLimits')).toMatchObject({
    nodes: [{ node_id: 'n1', bans: [] }, { node_id: 'n2' }],
    missing_nodes: [],
  })
  const address = '192.0.2.1'
  expect(await api.get('liftBan', { params: { address } })).toMatchObject({ address, nodes: [] })
  const { settings } = await api.get<{ settings: { name: string }[] }>('getConfig')
  expect(settings.find(({ name }) => name === 'cluster.secret')).toMatchObject({
    value: '***',
    reloads: false,
  })
  const search = { types: 'endpoint.*' }
  const events = api.events('followEvents', { query: { ...search, last: '1' } })
  const { value: online } = await events.next()
  expect(online).toMatchObject({ type: 'endpoint.online', subject: ENDPOINT, node_id: 'n1' })
  expect(await api.get('listEvents', { query: search })).toMatchObject({ events: [online] })
  await events.return()

  const shop = { params: { id: 'shop' } }
  await api.get('blockEndpoint', { ...shop, body: { reason: 'abuse' } })
  expect(await api.get('listBlocks')).toMatchObject({ blocks: [{ endpoint_id: 'shop' }] })
  expect(await api.get('unblockEndpoint', shop)).toEqual({ durable: false })
  const service = { via: 'site-a', target: '10.0.0.7:5432', protocol: 'tcp' }
  await api.get('createService', { body: { id: 'shop', ...service } })
  await api.get('putService', { ...shop, body: service })
  expect(await api.get('listServices')).toMatchObject({ services: [{ id: 'shop', ...service }] })
  expect(await api.get('deleteService', shop)).toEqual({ id: 'shop', durable: false })
  const { port: number } = await api.get('openPort', { ...shop, body: { for: '1h', public: true } })
  expect(await api.get('listPorts')).toMatchObject({
    ports: [{ port: number, endpoint_id: 'shop' }],
  })
  await api.get('closePort', { params: { port: number } })
  expect(await api.get('listCertificates')).toEqual({ certificates: [] })
  const rule = { params: { name: 'www' } }
  await api.get('putAccessRule', { ...rule, body: { endpoint: 'www', allow: ['public'] } })
  await api.get('updateAccessRule', { ...rule, body: { unset: ['path'] } })
  expect(await api.get('listAccessRules')).toMatchObject({ rules: [{ number: 1, name: 'www' }] })
  const www = { query: { url: 'https://www.example.com' } }
  expect(await api.get('explainAccess', www)).toMatchObject({ applied: [1], admits: 'everybody' })
  expect(await api.get('getAccessOverview')).toMatchObject({ rules_total: 1 })
  expect(await api.get('getEndpointAccess', shop)).toMatchObject({ access: { level: 'public' } })
  expect(await api.get('deleteAccessRule', rule)).toMatchObject({ name: 'www', durable: false })
  await api.get('startCapture', { ...shop, body: { for: '5m' } })
  await send(nodes[0].addresses.proxy, {
    path: '/a?token=s3cret',
    headers: { ...headers, 'x-piko-endpoint': 'shop' },
  })
  const recorded = async () => api.get('readCapture', shop)
  await expect.poll(recorded).toMatchObject({ running: true, requests: [{ path: '/a' }] })
  expect(JSON.stringify(await recorded())).not.toContain('s3cret')
  expect(await api.get('stopCapture', shop)).toMatchObject({ running: false })
  expect(await api.get('listCaptures')).toMatchObject({ captures: [{ endpoint_id: 'shop' }] })
  expect(await api.get('deleteCapture', shop)).toEqual({ durable: false })
  const listener = { params: { id: 'a'.repeat(32) } }
  await api.get('setListenerShare', { ...listener, body: { weight: 0 } })
  expect(await api.get('listShares')).toMatchObject({ shares: [{ weight: 0 }] })
  expect(await api.get('clearListenerShare', listener)).toEqual({ durable: false })
  expect(await api.call('setListenerShare', { ...listener, body: {} })).toMatchObject({
    status: 400,
  })
  const revoked = await api.get<{ id: string }>('revokeTokens', { body: { jti: 'a/b' } })
  expect(await api.get('listRevocations')).toMatchObject({ revocations: [{ id: 'jti:a/b' }] })
  expect(await api.get('restoreTokens', { params: { id: revoked.id } })).toEqual({ durable: false })

  const tenant = { params: { id: 'acme' } }
  const auth = { jwks: { endpoint: 'http://127.0.0.1:1/keys' } }
  await api.get('createTenant', { body: { id: 'acme', auth } })
  await api.get('putTenant', { ...tenant, body: { auth, limits: { endpoints: 3 } } })
  await api.get('updateTenant', { ...tenant, body: { unset: ['hosts'] } })
  expect(await api.get('getTenant', tenant)).toMatchObject({ keys: ['jwks'], source: 'api' })
  expect(await api.get('listTenants')).toMatchObject({ tenants: [{ id: 'acme' }] })
  expect(await api.get('deleteTenant', tenant)).toEqual({ id: 'acme', durable: false })

  const { version } = await api.get('publishRelease', { body: { signature: await release.sign() } })
  expect(await api.get('listReleases')).toMatchObject({ releases: [{ version, state: 'served' }] })
  const canary = { params: { group: 'canary' } }
  await api.get('setRollout', { ...canary, body: { percent: 10 } })
  expect(await api.get('listRollouts')).toMatchObject({ rollouts: [{ version, percent: 10 }] })
  for (const verb of ['get', 'pause', 'resume', 'retry', 'delete'])
    await api.get(`${verb}Rollout`, canary)
  await api.get('withdrawRelease', { params: { version } })
  await api.get('publishRelease', { body: { signature: await makeRollback({ version }) } })
  await api.get('withdrawRollback', { params: { version } })

  const { records } = await api.get<{ records: object[] }>('exportRecords', { body: {} })
  expect(await api.get('importRecords', { body: { records } })).toMatchObject({ restored: 0 })

  // Enrollment needs lasting storage, and a port with keys.
  const fleet = await startEnrollingNode()
  const joinKey = await makeJoinKey(fleet, { approve: true })
  await expect(enrollAt(fleet.url, 'pump-1', joinKey)()).rejects.toThrow('approval')
  const { join_keys: keys } = await fleet.api.get<{ join_keys: { id: string }[] }>('listJoinKeys')
  expect(keys).toMatchObject([{ names: 'pump-*', used: 1, approve: true }])
  await fleet.api.get('deleteJoinKey', { params: { id: keys[0]?.id ?? '' } })
  await fleet.api.get('changeAgent', { params: { name: 'pump-1' }, body: { labels: { a: 'b' } } })
  const reimageKey = await makeJoinKey(fleet, { reenroll: 'approve' })
  await expect(enrollAt(fleet.url, 'pump-1', reimageKey)()).rejects.toThrow('approval')
  for (const id of ['rejectAgent', 'approveAgent', 'removeAgent', 'clearAgent']) {
    expect(await fleet.api.get(id, { params: { name: 'pump-1' } })).toEqual({ durable: true })
  }

  await api.get('getOpenApi')
  // These succeed only with a certificate authority:
  // test/infrastructure/acme-admin-actions.test.ts.
  const levers = ['renewCertificate', 'revokeCertificate', 'replaceAcmeAccount']
  for (const id of levers) {
    expect(await api.call(id, { params: { name: 'a.test' } })).toMatchObject({ status: 409 })
  }
  expect([...new Set([...api.called, ...fleet.api.called, ...levers])].sort()).toEqual(
    OPERATION_IDS.toSorted(),
  )
})

test('an unknown path, method, query parameter or node id gets an error that explains the problem', async () => {
  const node = await startServer()
  const base = `http://127.0.0.1:${node.addresses.admin.port}/api/v1`
  const answer = async (path: string, init: RequestInit = {}) => {
    const response = await fetch(base + path, init)
    return [response.status, ((await response.json()) as { error: string }).error]
  }
  const known = 'GET /api/v1/openapi.json lists all operations'
  expect(await answer('/nothing')).toEqual([
    404,
    expect.stringMatching(`^this node has no operation GET /api/v1/nothing: .*; ${known}$`),
  ])
  expect(await answer('/nodes', { method: 'POST' })).toEqual([
    405,
    expect.stringMatching(/; this path allows only GET$/),
  ])
  expect(await answer('/nodes?forward=n2')).toEqual([
    400,
    'the query contains the unknown field "forward"; it takes no fields',
  ])
  expect(await answer('/nodes/n9')).toEqual([404, 'no node "n9" is in the cluster'])
})

test('the API rejects cross-origin requests and unknown Host headers', async () => {
  const node = await startServer()
  const status = async (headers: Record<string, string>) => {
    const api = new ApiClient(node)
    return (await api.call('getCluster', { headers })).status
  }
  const own = `http://127.0.0.1:${node.addresses.admin.port}`
  expect(await status({ origin: own })).toBe(200)
  expect(await status({ origin: 'https://evil.example' })).toBe(403)
  expect(await status({ origin: 'null' })).toBe(403)
  for (const id of ['followEvents', 'watchRequests', 'rebalanceNode']) {
    const call = { params: { id: 'local' }, headers: { origin: 'https://evil.example' } }
    expect(await new ApiClient(node).call(id, call)).toMatchObject({ status: 403 })
  }
  for (const path of ['/api/v1/cluster', '/api/v1/events']) {
    const rebound = await tryAccess(node.addresses.admin, {
      path,
      fields: { host: 'evil.example' },
    })
    expect(rebound).toMatchObject({ status: 403 })
  }
})

test('with admin auth keys, read operations require a token', async () => {
  const key = makeSigningKey('HS256')
  const node = await startServer([`--admin.auth.hmac-secret-key=${key.verifier}`])
  expect(await new ApiClient(node).call('getCluster')).toMatchObject({ status: 401 })
  const token = await signToken(key, { piko: { admin: 'read' } })
  const api = new ApiClient(node, { authorization: `Bearer ${token}` })
  expect(await api.call('getCluster')).toMatchObject({ status: 200 })
})
