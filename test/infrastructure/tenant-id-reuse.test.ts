import { once } from 'node:events'
import { expect, test } from 'vitest'
import { formatHostPort } from '#std/host-port.ts'
import { ApiClient } from '../support/admin/api-client.ts'
import { linkToken, visit } from '../support/auth/share-links.ts'
import { makeSigningKey, secondsFromNow, signToken } from '../support/auth/token-keys.ts'
import { startMember } from '../support/piko/cluster.ts'
import { enrollAt, outcomeOf } from '../support/piko/enrollment.ts'
import { ENDPOINT, reload } from '../support/piko/piko.ts'
import { fetchEndpoint, listenOn, startServing } from '../support/piko/sdk.ts'
import { makeStateDir } from '../support/piko/state-directory.ts'
import { startPostgres, whyNoPostgres } from '../support/servers/database-server.ts'

/** A new tenant inherits no access and no history from a deleted tenant with the same ID. */

const key = makeSigningKey('HS256')
const FLAGS = [
  '--cluster.secret=a-secret-of-at-least-thirty-two-bytes',
  '--proxy.links',
  ...['proxy', 'upstream', 'admin'].map((port) => `--${port}.auth.hmac-secret-key=${key.verifier}`),
]
const ACME = { params: { id: 'acme' } }
const OF_ACME = { query: { tenant: 'acme' } }
const HOST = `${ENDPOINT}.acme.test`
const ROOT = await signToken(key, { piko: { admin: 'write' } })

const bearer = (token) => ({ authorization: `Bearer ${token}` })
const apiOf = (node, token = ROOT) => new ApiClient(node, bearer(token))
const urlOf = (node) => `http://127.0.0.1:${node.addresses.upstream.port}`
const createAcme = async (node, settings = {}) =>
  apiOf(node).get('createTenant', { body: { id: 'acme', domains: ['acme.test'], ...settings } })
const putRule = async (node, name, body) =>
  apiOf(node).get('putAccessRule', { params: { name }, body: { endpoint: ENDPOINT, ...body } })

async function issueTokens(claims = { iat: secondsFromNow(0) }) {
  const sign = async (piko) => signToken(key, { ...claims, piko: { tenant_id: 'acme', ...piko } })
  return {
    ordinary: await sign({}),
    portal: await sign({ endpoints: 'none', admin_scopes: ['join-key:write'] }),
    link: await linkToken(key, HOST, { ...claims, piko: { tenant_id: 'acme' } }),
  }
}

async function serveAcme(node, token, text) {
  return startServing(urlOf(node), () => new Response(text), { token, tunnels: 1 })
}

async function request(node, token, path = '/') {
  const headers = { 'x-piko-tenant-id': 'acme', ...(token && bearer(token)) }
  const response = await fetchEndpoint(node, path, { headers })
  return response.ok ? response.text() : response.status
}

/** Uses the tokens on all three ports. */
async function tryTokens(node, { ordinary, portal, link }) {
  return {
    client: await request(node, ordinary),
    listener: await listenOn('probe', { url: urlOf(node), token: ordinary, tunnels: 1 }).then(
      async (listener) => listener.shutdown().then(() => 'connected'),
      (error) => error.message,
    ),
    portal: (await apiOf(node, portal).call('listJoinKeys')).status,
    link: (await visit(node.addresses.proxy, HOST, `/?piko-link=${link}`)).status,
  }
}

const ADMITTED = { listener: 'connected', portal: 200, link: 303 }
const REFUSED = { client: 401, listener: '401: revoked token', portal: 401, link: 401 }

async function startNodes(flagsByNode) {
  const nodes = []
  for (const [i, flags] of flagsByNode.entries()) {
    const join = nodes.map(({ addresses }) => `--cluster.join=${formatHostPort(addresses.gossip)}`)
    nodes.push(await startMember(`n${i + 1}`, [...FLAGS, ...flags, ...join.slice(0, 1)]))
  }
  await Promise.all(nodes.map(async ({ log }) => log.logged('node advertised an address', 4)))
  return nodes
}

test.for(['state_dir', 'PostgreSQL'])(
  'with %s, nothing issued to a deleted tenant works for its successor, even after a restart',
  async (store, { skip }) => {
    if (store === 'PostgreSQL' && whyNoPostgres()) skip(whyNoPostgres())
    const database = store === 'PostgreSQL' && (await startPostgres()).url
    const flagsByNode = [1, 2, 3].map(() =>
      database ? [`--state-url=${database}`] : [`--state-dir=${makeStateDir()}`],
    )
    let nodes = await startNodes(flagsByNode)
    await createAcme(nodes[0])
    await putRule(nodes[0], 'acme.open', { tenant: 'acme', path: '/open', allow: ['public'] })
    const joinKey = await apiOf(nodes[0]).get('createJoinKey', {
      body: { tenant: 'acme', names: 'pump-*' },
    })
    const undatedTokens = await issueTokens({})
    const closed = once(await serveAcme(nodes[1], undatedTokens.ordinary, 'old'), 'error')
    await expect.poll(async () => request(nodes[2], '', '/open')).toBe('old')
    expect(await tryTokens(nodes[2], undatedTokens)).toEqual({ ...ADMITTED, client: 'old' })

    // No pauses here, so that the old tokens, the deletion and the creation usually share a second.
    const oldTokens = await issueTokens()
    await apiOf(nodes[1]).get('deleteTenant', ACME)
    await createAcme(nodes[2])
    const newTokens = await issueTokens()
    await closed

    const expectSeparation = async () => {
      const listener = await serveAcme(nodes[0], newTokens.ordinary, 'new')
      for (const node of nodes) {
        await expect.poll(async () => request(node, newTokens.ordinary)).toBe('new')
        expect(await tryTokens(node, newTokens)).toEqual({ ...ADMITTED, client: 'new' })
        expect(await tryTokens(node, oldTokens)).toEqual(REFUSED)
        expect(await tryTokens(node, undatedTokens)).toEqual(REFUSED)
        expect(await request(node, '', '/open')).toBe(403)
      }
      const outcome = await outcomeOf(enrollAt(urlOf(nodes[1]), 'pump-1', joinKey.key))
      expect(outcome).toContain('join key')
      await listener.shutdown()
    }
    await expectSeparation()
    await Promise.all(nodes.map(async (node) => node.stop()))
    nodes = await startNodes(flagsByNode)
    await expectSeparation()
  },
)

test("a deleted tenant's rules hide broader ones and admit nobody, until they are rewritten", async () => {
  const fileRule = { endpoint: ENDPOINT, tenant: 'acme', path: '/file', allow: ['public'] }
  const node = await startMember('n1', FLAGS, JSON.stringify({ proxy: { access: [fileRule] } }))
  const api = apiOf(node)
  expect((await createAcme(node)).warnings).toBeUndefined()
  const apiRule = { tenant: 'acme', path: '/api', allow: ['public'] }
  await putRule(node, 'acme.api', apiRule)
  await putRule(node, 'everyone', { tenant: 'a*', allow: ['public'] })
  await putRule(node, 'other', { tenant: 'globex', allow: ['public'] })
  await api.get('blockEndpoint', { params: { id: 'db' }, ...OF_ACME, body: { for: '1h' } })
  await api.get('revokeTokens', { body: { tenant: 'acme', sub: 'ann' } })
  await api.get('deleteTenant', ACME)
  expect((await api.call('deleteTenant', ACME)).status).toBe(404)

  expect((await createAcme(node)).warnings).toEqual([
    expect.stringContaining('a deleted tenant had the ID "acme"'),
    expect.stringMatching(/admit nobody .*: 1, 2$/),
    expect.stringMatching(/also apply .*: 3$/),
    expect.stringMatching(/: (?=.*block acme\/db)(?=.*revocation acme\/sub:ann)/),
  ])
  const listener = await serveAcme(node, (await issueTokens()).ordinary, 'new')
  const tryPaths = async () =>
    Promise.all(['/file', '/api', '/'].map(async (path) => request(node, '', path)))
  expect(await tryPaths()).toEqual([403, 403, 'new'])
  expect(JSON.stringify(await api.get('listProblems'))).not.toContain('invalid-rule')
  const update = { params: { name: 'acme.api' }, body: { set: { rate: '9/s' } } }
  expect((await api.call('updateAccessRule', update)).status).toBe(409)

  await putRule(node, 'acme.api', apiRule)
  await api.get('updateAccessRule', update)
  await reload(node, { proxy: { access: [fileRule] } }, ['--cluster.node-id=n1', ...FLAGS])
  expect(await tryPaths()).toEqual([403, 'new', 'new'])
  const access = [{ ...fileRule, rate: '9/s' }]
  await reload(node, { proxy: { access } }, ['--cluster.node-id=n1', ...FLAGS])
  await expect.poll(tryPaths).toEqual(['new', 'new', 'new'])

  await listener.shutdown()
  await api.get('deleteTenant', ACME)
  await createAcme(node)
  expect((await tryPaths()).slice(0, 2)).toEqual([403, 403])
})

test("the cutoff spares a new tenant's own key, and other tenants", async () => {
  const node = await startMember('n1', FLAGS)
  const ownKey = makeSigningKey('ES256')
  await apiOf(node).get('createTenant', { body: { id: 'globex' } })
  await createAcme(node)
  await apiOf(node).get('deleteTenant', ACME)
  await apiOf(node).get('putTenant', {
    ...ACME,
    body: { auth: { ecdsa_public_key: ownKey.verifier } },
  })

  const token = await signToken(ownKey, { piko: { tenant_id: 'acme' } })
  await startServing(urlOf(node), () => new Response('new'), { tenantId: 'acme', token })
  expect(await request(node, token)).toBe('new')
  expect(await request(node, (await issueTokens({})).ordinary)).toBe(401)
  const ofGlobex = await signToken(key, { piko: { tenant_id: 'globex' } })
  await listenOn('shop', { url: urlOf(node), token: ofGlobex })
})

test('creation stores the cutoff for a tenant that was deleted without one', async () => {
  const node = await startMember('n1', FLAGS)
  await createAcme(node)
  const { ordinary } = await issueTokens()
  // This is all that an older release writes.
  await node.server.components.records.delete({ name: 'tenant', budget: 1 }, 'acme')
  await createAcme(node)
  expect(await request(node, ordinary)).toBe(401)
})

test("a restore neither gives a deleted tenant's records to its successor, nor lifts a cutoff", async () => {
  const flags = [...FLAGS, `--state-dir=${makeStateDir()}`]
  const node = await startMember('n1', flags)
  const api = apiOf(node)
  await createAcme(node)
  await api.get('deleteTenant', ACME)
  await createAcme(node, { limits: { endpoints: 7 } })
  await api.get('createJoinKey', { body: { tenant: 'acme', names: 'old-*' } })
  await api.get('createService', {
    ...OF_ACME,
    body: { id: 'db', via: 'site', target: 'db:5432', protocol: 'tcp' },
  })
  await putRule(node, 'acme.all', { tenant: 'acme', allow: ['public'] })
  const { ordinary } = await issueTokens()
  const { records } = await api.get('exportRecords', { body: {} })
  await api.get('deleteTenant', ACME)
  await createAcme(node)
  await putRule(node, 'acme.all', { tenant: 'acme', allow: ['token'] })

  const result = await api.get('importRecords', { body: { records, overwrite: true } })
  expect(result).toMatchObject({ restored: 0, deleted_since: 4, changed_since: 2 })
  await node.stop()
  const restarted = await startMember('n1', flags)
  expect(await request(restarted, ordinary)).toBe(401)
  expect((await apiOf(restarted).get('getTenant', ACME)).limits.endpoints).toBe(0)
})

test("the offline event of a deleted tenant's endpoint is hidden, though it comes later", async () => {
  const node = await startMember('n1', [...FLAGS, '--events.settle=3s'])
  const listTypes = async (search) =>
    (await apiOf(node).get('listEvents', search)).events.map(({ type }) => type)
  await createAcme(node)
  const listener = await serveAcme(node, (await issueTokens()).ordinary, 'old')
  await expect.poll(listTypes).toContain('endpoint.online')
  await listener.shutdown()
  await expect.poll(listTypes).toContain('tunnel.disconnected')
  await apiOf(node).get('deleteTenant', ACME)
  await createAcme(node)
  await expect.poll(listTypes).toContain('endpoint.offline')
  expect(await listTypes(OF_ACME)).toEqual([])

  const successor = await serveAcme(node, (await issueTokens()).ordinary, 'new')
  await expect.poll(async () => listTypes(OF_ACME)).toContain('endpoint.online')
  await successor.shutdown()
  await expect.poll(async () => listTypes(OF_ACME)).toContain('endpoint.offline')
})

test("a new tenant has none of a deleted tenant's history, whose usage stays available", async () => {
  const node = await startMember('n1', [...FLAGS, '--events.settle=0s'])
  const api = apiOf(node)
  const readHistory = async () => {
    const all = { query: { tenant: 'acme', state: 'all' } }
    const stream = api.events('watchRequests', { query: { tenant: 'acme', recent: 'true' } })
    const { value: recent } = await stream.next()
    await stream.return()
    const traffic = await api.get('getTraffic', { query: { tenant: 'acme', endpoint: ENDPOINT } })
    return {
      usage: (await api.get('getUsage', OF_ACME)).total.requests,
      events: (await api.get('listEvents', OF_ACME)).events.length,
      endpoints: (await api.get('listEndpoints', all)).total,
      devices: (await api.get('listAgents', all)).total,
      requests: recent.requests.length,
      traffic: traffic.outcomes.succeeded ?? 0,
    }
  }
  await createAcme(node)
  const oldTokens = await issueTokens()
  const listener = await serveAcme(node, oldTokens.ordinary, 'old')
  for (const _ of [1, 2]) await request(node, oldTokens.ordinary)
  const eventTypes = async () =>
    (await api.get('listEvents', OF_ACME)).events.map(({ type }) => type)
  await expect.poll(eventTypes).toContain('endpoint.online')
  await listener.shutdown()
  await expect.poll(eventTypes).toContain('endpoint.offline')
  await api.get('deleteTenant', ACME)
  expect(await readHistory()).toMatchObject({
    usage: 2,
    endpoints: 1,
    devices: 1,
    requests: 2,
    traffic: 2,
  })

  await createAcme(node)
  expect(new Set(Object.values(await readHistory()))).toEqual(new Set([0]))
  const newTokens = await issueTokens()
  await serveAcme(node, newTokens.ordinary, 'new')
  await request(node, newTokens.ordinary)
  expect(await readHistory()).toMatchObject({
    usage: 1,
    endpoints: 1,
    devices: 1,
    requests: 1,
    traffic: 1,
  })
  expect((await api.get('getUsage')).tenants).toMatchObject([
    { tenant_id: 'acme:deleted', requests: 2 },
    { tenant_id: 'acme', requests: 1 },
  ])
})
