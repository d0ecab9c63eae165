import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import {
  AGENT_RECORD,
  AGENT_REMOVAL_RECORD,
  CANDIDATE_RECORD,
  removalKey,
} from '#server/features/agents/agent-record.ts'
import { ENROLL_CALL } from '#server/features/agents/enrollment/registrar.ts'
import {
  enrollAt,
  makeJoinKey,
  outcomeOf,
  startEnrollingCluster,
  startEnrollingNode,
  UPSTREAM_SECRET,
} from '../../support/piko/enrollment.ts'
import { eventually } from '../../support/runner/eventually.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { startNetworkAgent } from '../../support/piko/piko.ts'
import { atNode, runPiko } from '../../support/piko/run-piko.ts'
import { listenOn } from '../../support/piko/sdk.ts'
import { makeStateDir } from '../../support/piko/state-directory.ts'
import { fetchStatusAndBody, startLoad } from '../../support/load/steady-load.ts'

/** Enrolled agents as replicas, and what happens to agents after their enrollment. */

const PUMP = { params: { name: 'pump-1' } }
const REPLICAS = { names: 'acme-*', uses: 3, shared: ['acme'] }
const TENANT = { id: 'acme', auth: { hmac_secret_key: `${UPSTREAM_SECRET}-acme` } }
const RECEIPT = { tenant_id: '', join_key_id: '0'.repeat(16), shared: [], labels: {} }

/** The first response to a new process of an agent: `enrolled`, or the refusal. */
async function askOnce({ url }, name, joinKey, stateDir) {
  return enrollAt(url, name, joinKey, stateDir)().then(
    () => 'enrolled',
    ({ message }) => message,
  )
}

function eventsOf(node) {
  const events = []
  node.server.components.events.subscribe(({ type, subject, data }) => {
    if (type.startsWith('agent.')) events.push({ type, subject, ...data })
  })
  return events
}

async function ordinaryToken(endpointId) {
  const keyFile = join(makeStateDir(), 'key')
  writeFileSync(keyFile, UPSTREAM_SECRET)
  return (await runPiko(`token create --key-file ${keyFile} --listen ${endpointId}`)).stdout.trim()
}

/** The folder of an agent that another cluster has enrolled. */
async function strayFolder(name, terms = {}) {
  const [other, stateDir] = [await startEnrollingNode(), makeStateDir()]
  await enrollAt(other.url, name, await makeJoinKey(other, terms), stateDir)()
  await other.stop()
  return stateDir
}

test('replacing two replicas of a network agent one by one under load fails no request', async () => {
  const nodes = await startEnrollingCluster(2)
  let served = 0
  const service = await HttpService.start((_, response) => response.end('ok', () => served++))
  const underLoad = async (goal = served + 50) =>
    eventually(() => expect(served).toBeGreaterThan(goal))
  onTestFinished(async () => service.close())
  const target = `127.0.0.1:${service.port}`
  const joinKey = await makeJoinKey(nodes[0], { ...REPLICAS, uses: 2, reenroll: 'allow' })
  const body = { id: 'orders', via: 'acme', target, protocol: 'http' }
  await nodes[0].api.get('createService', { body })
  const folders = [makeStateDir(), makeStateDir()]
  const start = async (i) => {
    const identity = [`--connect.name=acme-${i}`, `--state-dir=${folders[i]}`]
    const flags = [...identity, `--connect.join-key=${joinKey}`, '--grace-period=30s']
    const options = { endpointId: 'acme', flags }
    const replica = await startNetworkAgent(nodes[i].addresses.upstream, [target], options)
    await replica.log.logged('connected')
    await eventually(async () => {
      const { nodes: ids } = await nodes[1 - i].api.get('getEndpoint', { params: { id: 'acme' } })
      expect(ids).toContain(`n${i + 1}`)
      expect(nodes[1 - i].server.components.table.node(`n${i + 1}`).endpoints.has('orders')).toBe(
        true,
      )
    })
    return replica
  }
  const replicas = [await start(0), await start(1)]
  const ports = nodes.map(({ addresses }) => addresses.proxy.port)
  expect(await fetchStatusAndBody(ports[0], 'orders')).toBe('200 ok')

  const loads = ports.map((port) => startLoad(port, 'orders'))
  // The second round loses the volumes, too.
  for (const hasVolume of [true, false]) {
    for (const i of [1, 0]) {
      await underLoad()
      await replicas[i].stop()
      await underLoad()
      if (!hasVolume) folders[i] = makeStateDir()
      replicas[i] = await start(i)
    }
  }
  await underLoad()
  const answers = await Promise.all(loads.map(async (stop) => stop()))
  for (const counts of answers) expect([...counts.keys()]).toEqual(['200 ok'])
  const online = { state: 'online', endpoints: ['acme'], enrollment: { shared: ['acme'] } }
  const { agents } = await nodes[0].api.get('listAgents')
  expect(agents).toMatchObject([
    { name: 'acme-0', ...online },
    { name: 'acme-1', ...online },
  ])
})

test('only replicas can share an endpoint, and each can be removed separately', async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  const joinKey = await makeJoinKey(node, REPLICAS)
  for (const name of ['acme-0', 'acme-1']) {
    await listenOn('acme', { url, token: enrollAt(url, name, joinKey), tunnels: 1 })
  }
  const overlap = '409: acme overlaps'
  expect(await askOnce(node, 'acme', await makeJoinKey(node, { names: 'acme' }))).toMatch(overlap)

  const change = async (name, listen) =>
    (await api.call('changeAgent', { params: { name }, body: { listen } })).status
  await enrollAt(url, 'pump-1', await makeJoinKey(node))()
  expect(await change('pump-1', ['acme'])).toBe(409)
  expect(await change('acme-1', ['{name}'])).toBe(200)
  expect(await change('acme-1', ['{name}', 'acme*'])).toBe(409)
  expect(await change('acme-1', ['{name}', 'acme'])).toBe(200)
  await api.get('removeAgent', { params: { name: 'acme-1' } })
  await eventually(async () =>
    expect((await api.get('listAgents', { query: { q: 'acme' } })).agents).toMatchObject([
      { state: 'online', tunnels: 1 },
      { state: 'removed', tunnels: 0 },
    ]),
  )
})

test.each([
  ['pump-api', 'pump-api', {}],
  ['pump-api--admin', 'pump-api--*', {}],
  ['pumps', 'pumps', { shared: ['pumps'] }],
])(
  'a new agent needs approval while a listener with an ordinary token is serving its ' +
    'endpoint %s',
  async (endpointId, contested, terms) => {
    const node = await startEnrollingNode()
    const { api, url } = node
    const events = eventsOf(node)
    const listener = await listenOn(endpointId, { url, token: await ordinaryToken(endpointId) })
    const [joinKey, stateDir] = [await makeJoinKey(node, terms), makeStateDir()]
    const attempt = async () => askOnce(node, 'pump-api', joinKey, stateDir)
    expect(await attempt()).toBe(`409: another identity serves ${contested}`)
    await eventually(async () => expect(await attempt()).toMatch('waits for the approval'))
    const params = { name: 'pump-api' }
    const { enrollment } = await api.get('getAgent', { params })
    expect(enrollment).toMatchObject({ cause: 'new', contested })
    expect(events).toMatchObject([{ type: 'agent.enrolled', state: 'pending', contested }])

    await listener.shutdown()
    expect(await attempt()).toMatch(`another identity served ${contested}`)
    await api.get('approveAgent', { params })
    expect(await attempt()).toBe('enrolled')
    await listenOn(endpointId, { url, token: await ordinaryToken(endpointId) })
  },
)

test("narrowing an agent's listen patterns closes only the tunnels that are no longer permitted", async () => {
  const nodes = await startEnrollingCluster(2)
  const [{ api }, { url, log }] = nodes
  const joinKey = await makeJoinKey(nodes[0], { uses: 3, labels: { fleet: 'pumps' } })
  const token = await eventually(async () => enrollAt(url, 'pump-1', joinKey)())
  await listenOn('pump-1', { url, token, tunnels: 1 })
  const refused = once(await listenOn('pump-1--ssh', { url, token, tunnels: 1 }), 'error')
  const change = async (flags) => runPiko(`device update pump-1 ${flags} ${atNode(nodes[0])}`)

  expect(await change('--listen {name} --listen valve-7')).toMatchObject({ code: 0 })
  expect(await refused).toMatchObject([{ message: '401: endpoint not permitted' }])
  await listenOn('valve-7', { url, token, tunnels: 1 })
  const enrollment = { listen: ['pump-1', 'valve-7'] }
  expect(await api.get('getAgent', PUMP)).toMatchObject({ labels: { fleet: 'pumps' }, enrollment })
  await change('--labels site=basel')
  const { agents } = await nodes[1].api.get('listAgents', { query: { q: 'site=basel' } })
  expect(agents).toMatchObject([{ enrollment }])
  expect(agents[0].labels).toEqual({ site: 'basel' })
  await change('--drop-labels')
  expect((await api.get('getAgent', PUMP)).labels).toEqual({})
  expect(log.fieldsOf('upstream disconnected')).toMatchObject([{ 'endpoint-id': 'pump-1--ssh' }])

  const valves = await makeJoinKey(nodes[0], { names: 'valve-*' })
  expect(await outcomeOf(enrollAt(url, 'valve-7', valves))).toMatch('409: valve-7 overlaps')
})

test('an invalid agent update is rejected with a reason, and an update is not inherited by a new agent of the same name', async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  const joinKey = await makeJoinKey(node, { uses: 3 })
  const change = async (body) => (await api.call('changeAgent', { ...PUMP, body })).body.error
  expect(await change({ labels: {} })).toMatch('no device is enrolled')
  for (const name of ['pump-1', 'pump-2']) await enrollAt(url, name, joinKey)()
  const patterns = (length) => Array.from({ length }, (_, i) => `p${i}`)
  for (const [body, error] of [
    [{}, 'nothing to change'],
    [{ listen: [] }, '"listen" must not be empty'],
    [{ listen: [''] }, 'listen'],
    [{ listen: ['a*b'] }, 'braces only in {name}'],
    [{ listen: patterns(17) }, 'at most 16 patterns'],
    [{ listen: ['PUMP-2--db'] }, 'overlaps'],
    [{ labels: { 'A B': 'c' } }, 'a name must start with a-z'],
  ]) {
    expect(await change(body)).toContain(error)
  }
  expect(await change({ listen: patterns(16) })).toBeUndefined()
  await api.get('removeAgent', PUMP)
  expect(await change({ labels: {} })).toMatch('has been revoked')

  // A minority may hold the change while the others clear the agent.
  const { records } = node.server.components
  const left = records.all().filter(({ kind }) => kind === 'agent-change')
  await api.get('clearAgent', PUMP)
  await records.restore(left, true)
  await enrollAt(url, 'pump-1', joinKey)()
  expect((await api.get('getAgent', PUMP)).enrollment.listen).toEqual(['pump-1', 'pump-1--*'])
})

test('a removal survives a restore with overwrite, unless the agent is deleted first', async () => {
  const node = await startEnrollingNode()
  const [{ api }, { records }, stateDir] = [node, node.server.components, makeStateDir()]
  await enrollAt(node.url, 'pump-1', await makeJoinKey(node), stateDir)()
  const backup = records.all().filter(({ kind }) => kind === 'agent')
  await api.get('removeAgent', PUMP)
  await records.restore(backup, true)
  expect(await api.call('approveAgent', PUMP)).toMatchObject({ status: 409 })
  expect(await askOnce(node, 'pump-1', '', stateDir)).toMatch('removed')
  await api.get('clearAgent', PUMP)
  expect(records.list(AGENT_REMOVAL_RECORD)).toEqual([])
  await records.restore(backup, true)
  expect(await askOnce(node, 'pump-1', '', stateDir)).toBe('enrolled')
})

test("a restore with overwrite does not return a replacement's name to the stolen device", async () => {
  const [node, stolen, replacement] = [await startEnrollingNode(), makeStateDir(), makeStateDir()]
  const [{ api }, { records }] = [node, node.server.components]
  await enrollAt(node.url, 'pump-1', await makeJoinKey(node), stolen)()
  await api.get('changeAgent', { ...PUMP, body: { listen: ['old'] } })
  const backup = records.all().filter(({ kind }) => kind.startsWith('agent'))
  await api.get('removeAgent', PUMP)
  await api.get('clearAgent', PUMP)
  await enrollAt(node.url, 'pump-1', await makeJoinKey(node), replacement)()
  await api.get('changeAgent', { ...PUMP, body: { listen: ['new'] } })
  await records.restore(backup, true)
  expect(await askOnce(node, 'pump-1', '', stolen)).not.toBe('enrolled')
  expect(await askOnce(node, 'pump-1', '', replacement)).toBe('enrolled')
  expect((await api.get('getAgent', PUMP)).enrollment.listen).toEqual(['new'])
})

test.each(['replacement', 'stolen'])(
  'after a restore, only the replacement is approved if the %s device asks first',
  async (first) => {
    const dirs = { stolen: await strayFolder('pump-1'), replacement: await strayFolder('pump-1') }
    const [node, other] = [await startEnrollingNode(), await startEnrollingNode()]
    await Promise.all([makeJoinKey(node), makeJoinKey(other)])
    const [fingerprint] = /[\da-f]{32}/.exec(await askOnce(other, 'pump-1', '', dirs.replacement))
    const ask = async (device) => askOnce(node, 'pump-1', '', dirs[device])
    const run = async (line) => (await runPiko(`device ${line} ${atNode(node)}`)).code
    const approve = `approve pump-1 --key-fingerprint ${fingerprint}`
    const steps = first === 'stolen' ? { [approve]: 1, 'revoke pump-1': 0, 'delete pump-1': 0 } : {}
    await ask(first)
    for (const [line, code] of Object.entries(steps)) expect(await run(line)).toBe(code)
    await ask('stolen')
    await ask('replacement')
    expect(await run(approve)).toBe(0)
    expect(await ask('replacement')).toBe('enrolled')
    expect(await ask('stolen')).toMatch('this key pair is not enrolled')
  },
)

test('the removal of a forgotten agent takes effect even if it arrives after the approval', async () => {
  const [stateDir, node] = [await strayFolder('pump-1'), await startEnrollingNode()]
  const [{ api, url }, { records }] = [node, node.server.components]
  await makeJoinKey(node)
  const [fingerprint] = /[\da-f]{32}/.exec(await askOnce(node, 'pump-1', '', stateDir))
  const id = removalKey('pump-1', records.get(CANDIDATE_RECORD, 'pump-1').value.agent)
  // Another join key renews the request.
  await askOnce(node, 'pump-1', 'unknown', stateDir)
  await api.get('approveAgent', { ...PUMP, query: { key_fingerprint: fingerprint } })
  await listenOn('pump-1', { url, token: enrollAt(url, 'pump-1', '', stateDir) })
  await records.put(AGENT_REMOVAL_RECORD, id, {})
  expect(await api.get('getAgent', PUMP)).toMatchObject({ state: 'removed' })
  await node.log.logged('upstream disconnected')
})

test('a re-imaged device can reclaim its previous agent name only while the old device is offline', async () => {
  const nodes = await startEnrollingCluster(2)
  const [first, second] = nodes
  const [events, oldDir] = [eventsOf(first), makeStateDir()]
  const joinKey = await makeJoinKey(first, { reenroll: 'allow' })
  const token = await enrollAt(first.url, 'pump-1', joinKey, oldDir)()
  const old = await listenOn('pump-1', { url: second.url, token })
  await first.api.get('changeAgent', { ...PUMP, body: { listen: ['pump-1'] } })
  expect(await askOnce(first, 'pump-1', joinKey)).toMatch('pump-1 is online with another key pair')
  await old.shutdown()
  await second.log.logged('upstream disconnected')
  expect(await askOnce(first, 'pump-1', await makeJoinKey(first))).toMatch(
    'is enrolled with another',
  )

  expect(await outcomeOf(enrollAt(second.url, 'pump-1', joinKey))).toBe('enrolled')
  const { enrollment } = await first.api.get('getAgent', PUMP)
  expect(enrollment.listen).toEqual(['pump-1'])
  const reported = { type: 'agent.reenrolled', key_fingerprint: enrollment.key_fingerprint }
  expect(events).toMatchObject([{ type: 'agent.enrolled' }, reported])
  expect((await first.api.get('listJoinKeys')).join_keys[1]).toMatchObject({ uses: 1, used: 1 })
  expect(await askOnce(first, 'pump-1', '', oldDir)).toMatch('this key pair is not enrolled')
  expect(await askOnce(first, 'pump-1', joinKey, oldDir)).toMatch(/waits .*reimaged/)

  await first.api.get('removeAgent', PUMP)
  expect(await first.api.get('getAgent', PUMP)).toMatchObject({ state: 'removed' })
  expect(await first.api.call('approveAgent', PUMP)).toMatchObject({ status: 409 })
  expect(await askOnce(first, 'pump-1', joinKey)).toMatch('is enrolled with another key pair')
})

test('a re-imaged device cannot be approved while the old device is back online', async () => {
  const node = await startEnrollingNode()
  const { api, url } = node
  const [joinKey, stateDir] = [await makeJoinKey(node, { reenroll: 'approve' }), makeStateDir()]
  const token = await enrollAt(url, 'pump-1', joinKey, stateDir)()
  // The rest of the folder stays, and does not speak for the new key pair.
  rmSync(join(stateDir, 'agent.key'))
  expect(await askOnce(node, 'pump-1', joinKey, stateDir)).toMatch(/waits .*reimaged/)
  expect(() => readFileSync(join(stateDir, 'agent.receipt'))).toThrow('ENOENT')
  expect(await api.get('getAgent', PUMP)).toMatchObject({ state: 'pending' })
  await listenOn('pump-1', { url, token })
  expect((await api.call('approveAgent', PUMP)).body).toMatchObject({
    message: expect.stringContaining('another device is online'),
  })
  expect(await api.get('getAgent', PUMP)).toMatchObject({ state: 'online' })
})

test('an agent whose record the cluster has lost reserves no name or endpoint until an operator approves its key', async () => {
  const terms = { ...REPLICAS, labels: { customer: 'acme' } }
  const [stateDir, rival] = [await strayFolder('acme-0', terms), await strayFolder('acme-0', terms)]
  const node = await startEnrollingNode()
  const [{ api }, events, params] = [node, eventsOf(node), { name: 'acme-0' }]
  await makeJoinKey(node)
  for (const joinKey of ['', '', 'unknown']) {
    expect(await askOnce(node, 'acme-0', joinKey, stateDir)).toMatch(/^403: .*waits .*forgotten/)
  }
  expect(await askOnce(node, 'acme-0', '', rival)).toMatch('another key pair waits')
  expect(events).toMatchObject([{ type: 'agent.waiting', subject: 'acme-0', cause: 'forgotten' }])
  expect(node.server.components.records.list(AGENT_RECORD)).toEqual([])
  const query = { key_fingerprint: '0'.repeat(32) }
  expect(await api.call('approveAgent', { params, query })).toMatchObject({ status: 409 })
  expect((await api.call('approveAgent', { params })).body.error).toMatch(
    'has no record of the earlier enrollment',
  )
  query.key_fingerprint = /[\da-f]{32}/.exec(await askOnce(node, 'acme-0', '', stateDir))[0]

  await enrollAt(node.url, 'acme', await makeJoinKey(node, { names: 'acme' }))()
  expect((await api.call('approveAgent', { params, query })).body).toMatchObject({
    message: expect.stringContaining('the endpoint pattern "acme"'),
  })
  await api.get('clearAgent', { params: { name: 'acme' } })
  await api.get('approveAgent', { params, query })
  await listenOn('acme', { url: node.url, token: enrollAt(node.url, '', '', stateDir) })
  const granted = { state: 'online', labels: terms.labels, enrollment: { shared: ['acme'] } }
  expect(await api.get('getAgent', { params })).toMatchObject(granted)
  expect(await askOnce(node, 'acme-0', '', rival)).toMatch('this key pair is not enrolled')
})

test('an agent whose record the cluster has lost can be cleared, removed, or enrolled again with a join key', async () => {
  const [stateDir, node] = [await strayFolder('pump-1'), await startEnrollingNode()]
  const joinKey = await makeJoinKey(node)
  const attempt = async (key = '') => askOnce(node, 'pump-1', key, stateDir)
  expect(await attempt()).toMatch('forgotten')
  await node.api.get('clearAgent', PUMP)
  expect(await node.api.call('getAgent', PUMP)).toMatchObject({ status: 404 })
  expect(await attempt()).toMatch('forgotten')
  await node.api.get('removeAgent', PUMP)
  expect(await attempt(joinKey)).toMatch('has removed the agent')
  await node.api.get('clearAgent', PUMP)
  expect(await attempt()).toMatch('this key pair is not enrolled')

  const other = await strayFolder('pump-2')
  expect(await askOnce(node, 'pump-2', '', other)).toMatch('forgotten')
  expect(await askOnce(node, 'pump-2', joinKey, other)).toBe('enrolled')
})

test('a corrupt enrollment receipt is treated as missing', async () => {
  const [stateDir, node] = [await strayFolder('pump-1'), await startEnrollingNode()]
  await makeJoinKey(node)
  const changes = [{ listen: [1] }, { listen: ['a\n'] }, { labels: { A: '' } }, { join_key_id: '' }]
  const receipts = changes.map((change) => JSON.stringify({ ...RECEIPT, listen: [], ...change }))
  for (const text of ['', '[]', `{"a":"${'x'.repeat(20_000)}"}`, ...receipts]) {
    writeFileSync(join(stateDir, 'agent.receipt'), text)
    expect(await askOnce(node, 'pump-1', '', stateDir)).toMatch('this key pair is not enrolled')
  }
})

test('the pending agent list holds 1,000 entries, at most 100 per client IP, and its entries expire', async () => {
  const node = await startEnrollingNode()
  const { calls, records } = node.server.components
  const apply = async (name, address) => {
    const receipt = { ...RECEIPT, listen: [name] }
    return (await calls.call('n1', ENROLL_CALL, { name, publicKey: name, address, receipt })).status
  }
  expect(await apply('a', 'one')).toBe(403)
  const { value, expiresAtMs } = records.get(CANDIDATE_RECORD, 'a')
  expect(expiresAtMs).toBeLessThanOrEqual(Date.now() + 2_700_000)
  const fill = async (count, address) => {
    const agent = { ...value.agent, waiting: { ...value.agent.waiting, address } }
    const entry = { value: { agent }, expiresAtMs }
    await records.putAll(
      CANDIDATE_RECORD,
      Array.from({ length: count }, (_, i) => [`${address}-${i}`, entry]),
    )
  }
  await fill(98, 'one')
  expect([await apply('b', 'one'), await apply('c', 'one')]).toEqual([403, 429])
  await fill(899, 'two')
  expect([await apply('c', 'three'), await apply('d', 'three')]).toEqual([403, 429])

  // An agent that keeps asking keeps its place, and one that does not frees it.
  await records.put(CANDIDATE_RECORD, 'a', value, Date.now() + 60_000)
  await records.put(
    CANDIDATE_RECORD,
    'c',
    records.get(CANDIDATE_RECORD, 'c').value,
    Date.now() + 100,
  )
  expect(await apply('a', 'one')).toBe(403)
  expect(records.get(CANDIDATE_RECORD, 'a').expiresAtMs).toBeGreaterThanOrEqual(expiresAtMs)
  await eventually(async () => expect(await apply('d', 'three')).toBe(403))
  expect(await node.api.call('getAgent', { params: { name: 'c' } })).toMatchObject({ status: 404 })
})

test('deleting a tenant also deletes its agents, join keys and services', async () => {
  const nodes = await startEnrollingCluster(2)
  const [{ api, url }, other] = nodes
  for (const tenant of ['acme', 'acme2']) {
    await api.get('createTenant', { body: { ...TENANT, id: tenant } })
    const body = { id: 'orders', via: 'pump-1', target: '127.0.0.1:1', protocol: 'tcp' }
    await api.get('createService', { query: { tenant }, body })
  }
  for (const tenant of ['acme2', 'acme']) {
    await enrollAt(url, 'pump-1', await makeJoinKey(nodes[0], { tenant }))()
    await api.get('changeAgent', { ...PUMP, query: { tenant }, body: { labels: {} } })
    await api.get('removeAgent', { ...PUMP, query: { tenant } })
  }
  await api.get('deleteTenant', { params: { id: 'acme' } })
  expect(await api.call('deleteTenant', { params: { id: 'acme' } })).toMatchObject({ status: 404 })
  await api.get('createTenant', { body: TENANT })
  // The ledger still has the last enrollment, and must not bring it back.
  await outcomeOf(enrollAt(url, 'pump-2', 'unknown'))
  const left = [{ tenant_id: 'acme2' }]
  expect((await other.api.get('listAgents')).agents).toMatchObject(left)
  expect((await other.api.get('listJoinKeys')).join_keys).toMatchObject(left)
  expect((await other.api.get('listServices')).services).toMatchObject(left)
  const removals = other.server.components.records.list(AGENT_REMOVAL_RECORD)
  expect(removals).toMatchObject([{ key: expect.stringMatching('^acme2/') }])
})
