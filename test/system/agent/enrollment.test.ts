import { generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { AGENT_RECORD } from '#server/features/agents/agent-record.ts'
import { ENROLLMENT_LEDGER } from '#server/features/agents/enrollment/enrollment-ledger.ts'
import { ApiClient } from '../../support/admin/api-client.ts'
import { metricOf, startBalancer } from '../../support/piko/cluster.ts'
import {
  enrollAt,
  ENROLLING,
  makeJoinKey,
  outcomeOf,
  race,
  startEnrollingCluster,
  startEnrollingNode,
  UPSTREAM_SECRET,
} from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { send } from '../../support/http/http-client.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { tryAccess } from '../../support/auth/try-access.ts'
import { startAgent, startServer } from '../../support/piko/piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { runPiko } from '../../support/piko/run-piko.ts'

/** Settings for agents that enroll with a join key. */

const PUMP = { params: { name: 'pump-1' } }
const USED_UP = '403: the join key is used up'

async function statusOf({ addresses }, endpointId) {
  return (await send(addresses.proxy, { headers: { 'x-piko-endpoint': endpointId } })).status
}

/** An agent that is written from docs/reference/protocol.md alone. */
function foreignAgent(url, joinKey) {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  const raw = publicKey.export({ type: 'spki', format: 'der' }).subarray(-32)
  return async ({ name = 'pump-1', machine = '', ...changes } = {}) => {
    const { challenge } = await (await fetch(`${url}/piko/v1/enroll`)).json()
    const text = ['piko-enroll-v1', challenge, name, machine].join('\n')
    const signature = sign(null, Buffer.from(text), privateKey).toString('base64url')
    const proof = { name, machine, challenge, signature, public_key: raw.toString('base64url') }
    const body = JSON.stringify({ ...proof, join_key: joinKey, ...changes })
    const response = await fetch(`${url}/piko/v1/enroll`, { method: 'POST', body })
    const hasRetryAfter = response.headers.has('retry-after')
    return { status: response.status, hasRetryAfter, ...(await response.json()) }
  }
}

test('an agent enrolls once, and needs no join key after both agent and node restart', async () => {
  const [nodeDir, agentDir] = [makeStateDir(), makeStateDir()]
  const service = await HttpService.start((_, response) => response.end('ok'))
  onTestFinished(async () => service.close())
  const run = async (node, ...more) => {
    const flags = [`--state-dir=${agentDir}`, '--connect.name=pump-1', ...more]
    const agent = await startAgent(node.addresses.upstream, service, {
      endpointId: 'pump-1',
      flags,
    })
    await eventually(async () => expect(await statusOf(node, 'pump-1')).toBe(200))
    await agent.stop()
    return JSON.stringify([node.log.everything(), agent.log.everything()])
  }
  const first = await startEnrollingNode('n1', [`--state-dir=${nodeDir}`])
  const joinKey = await makeJoinKey(first)
  const logged = await run(first, `--connect.join-key=${joinKey}`)
  await first.stop()
  const files = readdirSync(nodeDir).filter((name) => name.startsWith('records'))
  const stored = files.map((name) => readFileSync(join(nodeDir, name), 'utf8')).join('')
  expect(stored).toContain('pump-1')
  expect(stored + logged).not.toContain(joinKey)

  await run(await startEnrollingNode('n1', [`--state-dir=${nodeDir}`]))
})

test("an enrolled agent's token only permits listening on that agent's endpoints", async () => {
  const node = await startEnrollingNode('n1', [`--proxy.auth.hmac-secret-key=${UPSTREAM_SECRET}`])
  const { url } = node
  const token = enrollAt(url, 'pump-1', await makeJoinKey(node))
  await Promise.all(['pump-1', 'pump-1--ssh'].map(async (id) => listenOn(id, { url, token })))
  await expect(listenOn('pump-10', { url, token })).rejects.toThrow('endpoint not permitted')
  const claim = listenOn('pump-1', { url, token, hosts: ['a.example'] })
  await expect(claim).rejects.toThrow('host not permitted')
  const headers = { 'x-piko-endpoint': 'pump-1', authorization: `Bearer ${await token()}` }
  expect(await send(node.addresses.proxy, { headers })).toMatchObject({ status: 401 })
  expect(await metricOf(node, 'piko_enrollment_requests_total{result="issued"}')).toBe(1)
})

test("enrollment rejects names outside the join key's pattern, names in use, overlapping endpoints and keys with no uses left", async () => {
  const node = await startEnrollingNode()
  const joinKey = await makeJoinKey(node, { uses: 2, listen: ['{name}*'] })
  const stateDir = makeStateDir()
  const attempt = async (name, key = joinKey, folder = makeStateDir()) =>
    outcomeOf(enrollAt(node.url, name, key, folder))
  expect(await attempt('pump-1', joinKey, stateDir)).toBe('enrolled')
  expect(await attempt('pump-1', joinKey, stateDir)).toBe('enrolled')
  expect(await attempt('pump-2', joinKey, stateDir)).toMatch('is enrolled as pump-1')
  expect(await attempt('pump-1')).toMatch('409: pump-1 is enrolled with another key pair')
  expect(await attempt('pump-17')).toMatch('409: pump-17* overlaps')
  expect(await attempt('valve-1')).toMatch('403: the join key is for pump-*')
  expect(await attempt('pump-2', `${joinKey}0`)).toBe('403: unknown join key')
  const expired = await makeJoinKey(node, { expires_in: '1ms' })
  expect(await attempt('pump-2', expired)).toBe('403: the join key has expired')
  expect(await attempt('pump-2')).toBe('enrolled')
  expect(await attempt('pump-3')).toBe(USED_UP)

  await node.api.get('clearAgent', PUMP)
  expect(await attempt('pump-1', '', stateDir)).toMatch('this key pair is not enrolled')
  expect(await attempt('pump-1', joinKey, stateDir)).toBe(USED_UP)
  expect(await attempt('pump-1', await makeJoinKey(node))).toBe('enrolled')
})

test("concurrent enrollments on two nodes never exceed a join key's uses or enroll a name twice", async () => {
  const nodes = await startEnrollingCluster(2)
  const single = await makeJoinKey(nodes[1])
  expect(await race(nodes, single, ['pump-a', 'pump-b'])).toEqual({ enrolled: 1, [USED_UP]: 1 })
  const joinKey = await makeJoinKey(nodes[0], { uses: 21 })
  expect(await race(nodes, joinKey, ['pump-c', 'pump-c'])).toMatchObject({ enrolled: 1 })
  const names = Array.from({ length: 24 }, (_, i) => `pump-${i}`)
  expect(await race(nodes, joinKey, names)).toEqual({ enrolled: 20, [USED_UP]: 4 })
})

test.each(['n1', 'n2'])(
  'an enrollment batch left unfinished by a killed node (%s) is completed before the next batch',
  async (nodeId) => {
    const node = await startEnrollingNode()
    const joinKey = await makeJoinKey(node)
    const [{ id }] = (await node.api.get('listJoinKeys')).join_keys
    const origin = { joinKeyId: id, enrolledAtMs: 1 }
    const agent = { publicKey: 'key', state: 'approved', labels: {}, listen: ['pump-1'], ...origin }
    const { records } = node.server.components
    const entries = [{ key: 'pump-1', agent, address: '' }]
    await records.put(ENROLLMENT_LEDGER, 'last', { nodeId, entries })

    expect(await outcomeOf(enrollAt(node.url, 'pump-2', joinKey))).toBe(USED_UP)
    expect(records.get(AGENT_RECORD, 'pump-1')?.value).toEqual(agent)
    // The ledger still has the entry, and must not bring the agent back.
    await node.api.get('clearAgent', PUMP)
    expect(await outcomeOf(enrollAt(node.url, 'pump-2', joinKey))).toBe(USED_UP)
    expect(records.get(AGENT_RECORD, 'pump-1')).toBeUndefined()
  },
)

test('an agent connects only after approval, and removing it closes its tunnels on all nodes', async () => {
  const nodes = await startEnrollingCluster(2)
  const [{ api }, { url }] = nodes
  const [joinKey, stateDir] = [await makeJoinKey(nodes[0], { approve: true }), makeStateDir()]
  const token = enrollAt(url, 'pump-1', joinKey, stateDir)
  const listening = nodes.map(async (node) =>
    listenOn('pump-1', { url: node.url, token, tunnels: 1, backoff: { maxMs: 500 } }),
  )
  await eventually(async () => expect(token()).rejects.toThrow('waits for the approval'))
  expect(nodes.map(({ log }) => log.count('upstream connected'))).toEqual([0, 0])
  await api.get('approveAgent', PUMP)
  await Promise.all(listening)
  const old = await token()

  await api.get('removeAgent', PUMP)
  await Promise.all(nodes.map(async ({ log }) => log.logged('upstream disconnected')))
  await expect(listenOn('pump-1', { url, token: old })).rejects.toThrow('revoked token')
  const fresh = await makeJoinKey(nodes[0])
  for (const name of ['pump-1', 'pump-2']) {
    expect(await outcomeOf(enrollAt(url, name, fresh, stateDir))).toMatch('has removed the agent')
  }
  expect(await outcomeOf(enrollAt(url, 'pump-1', fresh))).toMatch('409')
  expect(await api.call('approveAgent', PUMP)).toMatchObject({ status: 409 })
  await api.get('clearAgent', PUMP)
  expect(await api.call('removeAgent', PUMP)).toMatchObject({ status: 404 })
  await eventually(async () => enrollAt(url, 'pump-1', fresh, stateDir)())
})

test("an agent belongs to its join key's tenant, and does not carry over to a recreated tenant with the same id", async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  const tenant = { body: { id: 'acme', auth: { hmac_secret_key: `${UPSTREAM_SECRET}-acme` } } }
  await api.get('createTenant', tenant)
  const [joinKey, stateDir] = [await makeJoinKey(node, { tenant: 'acme', uses: 2 }), makeStateDir()]
  const token = await enrollAt(url, 'pump-1', joinKey, stateDir)()
  const listener = await listenOn('pump-1', { url, token })
  expect(await node.log.entry('upstream connected', () => true)).toMatchObject({
    'tenant-id': 'acme',
  })
  await listener.shutdown()
  await expect(listenOn('pump-1', { url, token, tenantId: 'x' })).rejects.toThrow('unknown tenant')
  expect(await outcomeOf(enrollAt(url, 'pump-1', await makeJoinKey(node)))).toBe('enrolled')

  await api.get('deleteTenant', { params: { id: 'acme' } })
  await api.get('createTenant', tenant)
  const fields = { authorization: `Bearer ${token}` }
  const handshake = { path: '/piko/v1/upstream/pump-1', fields, upgrade: true }
  expect(await tryAccess(node.addresses.upstream, handshake)).toMatchObject({ status: 401 })
  expect(
    await api.call('getAgent', { ...PUMP, query: { tenant: 'acme', enrolled: true } }),
  ).toMatchObject({ status: 404 })
  expect(await outcomeOf(enrollAt(url, 'pump-2', joinKey))).toBe('403: unknown join key')
})

test('agents can enroll through the proxy port when upstream.share_proxy_port is set', async () => {
  const shared = ['--upstream.share-proxy-port=true', '--upstream.public-url=http://localhost']
  const node = await startEnrollingNode('n1', shared)
  const url = `http://localhost:${node.addresses.proxy.port}`
  await listenOn('pump-1', { url, token: enrollAt(url, 'pump-1', await makeJoinKey(node)) })
  expect((await fetch(`${url}/piko/v1/enroll`)).headers.get('connection')).not.toBe('close')
  // The POST moves to the upstream port, so a load balancer must not reuse its connection.
  const { headers } = await fetch(`${url}/piko/v1/enroll`, { method: 'POST' })
  expect(headers.get('connection')).toBe('close')
})

test('an enrolling listener keeps retrying when a node rejects its new token', async () => {
  const node = await startEnrollingNode()
  const rejecting = createServer((_, response) => {
    response.writeHead(401, { 'x-piko-node': 'n2' }).end(JSON.stringify({ error: 'invalid token' }))
  })
  await once(rejecting.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void rejecting.close())
  // The enrollment reaches the real node, and the first handshake the one that rejects it.
  const [other, own] = [
    { host: '127.0.0.1', port: rejecting.address().port },
    node.addresses.upstream,
  ]
  const turns = [own, other]
  const { port } = await startBalancer(() => [turns.shift() ?? own])
  const url = `http://127.0.0.1:${port}`
  await listenOn('pump-1', { url, token: enrollAt(url, 'pump-1', await makeJoinKey(node)) })
  expect(turns).toEqual([])
})

test('invalid enrollment requests are rejected, and a flood of them rate-limits only unenrolled agents', async () => {
  const node = await startEnrollingNode()
  const ask = foreignAgent(node.url, await makeJoinKey(node))
  expect(await ask()).toMatchObject({ status: 200, expires_in: 3_600 })
  expect(await ask({ signature: 'AA' })).toMatchObject({ status: 403, hasRetryAfter: false })
  expect(await ask({ challenge: 'old' })).toMatchObject({ status: 403, hasRetryAfter: true })
  const malformed = [{ name: 'a--b' }, { public_key: `${'A'.repeat(42)}B` }, { machine: 'a\nb' }]
  for (const changes of [...malformed, { signature: 1 }]) {
    expect(await ask(changes)).toMatchObject({ status: 400 })
  }
  const unknownAgent = foreignAgent(node.url, 'wrong')
  await eventually(async () => {
    const asked = Array.from({ length: 30 }, async () => unknownAgent({ signature: 'AA' }))
    const answers = await Promise.all(asked)
    expect(answers).toContainEqual(expect.objectContaining({ status: 429, hasRetryAfter: true }))
  })
  expect(await ask()).toMatchObject({ status: 200 })
})

test('creating a join key fails with a reason if its options are invalid or the node cannot enroll agents', async () => {
  const create = async (node, body = {}) =>
    (await new ApiClient(node).call('createJoinKey', { body: { names: 'pump-*', ...body } })).body
  expect((await create(await startServer(ENROLLING))).error).toMatch('needs state_dir or state_url')
  const open = await startServer([`--state-dir=${makeStateDir()}`])
  expect((await create(open)).error).toMatch('needs keys in upstream.auth')
  const node = await startEnrollingNode()
  for (const [body, error] of [
    [{ names: '*-pump' }, '"names" must be'],
    [{ names: 'pump--*' }, '"names" must be'],
    [{ listen: [] }, '"listen" must not be empty'],
    [{ listen: ['{nam}'] }, 'braces only in {name}'],
    [{ listen: ['*{name}'] }, 'braces only in {name}'],
    [{ listen: ['shared'], uses: 2 }, 'would get the same endpoint'],
    [{ shared: ['{name}-all'] }, 'must not contain {name}'],
    [{ shared: ['pump*'] }, 'or overlap a "listen" pattern'],
    [{ shared: Array.from({ length: 15 }, (_, i) => `s${i}`) }, '16 patterns'],
    [{ reenroll: 'yes' }, 'reenroll'],
    [{ labels: { 'A B': 'c' } }, 'a name must start with a-z'],
    [{ expires_in: '0' }, '"expires_in" must be'],
    [{ tenant: 'nobody' }, 'no tenant'],
  ]) {
    expect((await create(node, body)).error).toContain(error)
  }
})

test('the CLI creates a join key, enrolls with it, lists it and removes the agent', async () => {
  const node = await startEnrollingNode()
  const ports = {
    PIKO_URL: node.url,
    PIKO_ADMIN_URL: `http://127.0.0.1:${node.addresses.admin.port}`,
  }
  const piko = async (line, env = {}) => runPiko(line, { env: { ...ports, ...env } })
  const made = await piko('join-key create --names pump-* --listen {name} --listen {name}.db')
  const enroll = `enroll --state-dir ${makeStateDir()} --connect.name pump-1`
  const { stdout: token } = await piko(enroll, { PIKO_JOIN_KEY: made.stdout })
  await (await listenOn('pump-1.db', { url: node.url, token })).shutdown()
  expect((await piko('join-key list --output table')).stdout).toMatch(/pump-\* +- +1 +1 /)
  expect(JSON.parse((await piko('join-key list --tenant acme --json')).stdout)).toEqual([])
  expect(await piko('device revoke pump-1')).toMatchObject({ code: 0 })
  const refused = await piko(enroll)
  expect(refused).toMatchObject({ code: 1, stdout: '', stderr: expect.stringMatching('removed') })
})
