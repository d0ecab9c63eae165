import { expect, test } from 'vitest'
import { AGENT_RECORD, AGENT_REMOVAL_RECORD } from '#server/features/agents/agent-record.ts'
import { VotingDisk } from './enrollment/enrolling-node.ts'
import {
  EnrollmentRun,
  FORGOTTEN_MS,
  runEnrollmentSeed,
  YEARS_MS,
} from './enrollment/enrollment-run.ts'

const SEEDS_MAX = 20
const MINORITY = expect.stringMatching(/^503 .*no majority/)

test('simulated enrollment runs with network partitions violate no invariant', async () => {
  const unreached = new Set(['enrolled in a partition', 'key used up', 'minority refused'])
  for (let seed = 1; unreached.size > 0 && seed <= SEEDS_MAX; seed++) {
    const result = await runEnrollmentSeed(seed)
    for (const situation of result.reached.keys()) unreached.delete(situation)
    const again = `npm run long-test -- sim:enrollment --runs 1 --seed ${seed}`
    expect(result.violation && `${again}: ${result.violation}`).toBeUndefined()
  }
  expect([...unreached]).toEqual([])
})

/** A calm cluster. `ask` lets an agent enroll at a site, and `operate` calls the API there. */
async function cluster(size, hasRandomIds = false) {
  const run = new EnrollmentRun(1, { size, hasRandomIds })
  await run.begin()
  let count = 0
  const ask = async (site, name = `agent-${++count}`) => run.enrollWithRetries(site.node, name)
  const operate = async (site, id, name) => run.finish(run.operate(site.node, id, name))
  const heal = async () => {
    await run.heal()
    expect(run.sim.violation).toBeUndefined()
  }
  // The oldest node first: it coordinates.
  return { run, sim: run.sim, sites: run.sites, ask, operate, heal }
}

const faultsOf = ({ node }) => node.members.getProblems().map(({ code }) => code)

test('a node without quorum rejects enrollments immediately, even after a long partition and a restart', async () => {
  const { run, sim, sites, ask, operate, heal } = await cluster(3, true)
  const [alone, other] = sites
  await ask(alone, 'known')
  await ask(alone, 'stolen')
  run.isolate([alone])
  const enrollment = run.enroll(alone.node, 'pump')
  await sim.run(10_000)
  expect(faultsOf(alone)).toEqual([])
  expect(await run.finish(enrollment)).toMatch(/^503/)
  await sim.run(FORGOTTEN_MS)
  expect([faultsOf(alone), faultsOf(other)]).toEqual([['minority'], ['quorum-at-risk']])
  expect(await ask(other, 'pump')).toBe('enrolled')
  const removal = await operate(alone, 'removeAgent', 'known')
  expect(removal).toMatchObject({ status: 200, missing_nodes: [{}, {}] })

  await run.finish(run.stop(alone.node))
  run.start(alone)
  await sim.run(10_000)
  expect(await ask(alone, 'pump')).toEqual(MINORITY)
  expect(await operate(alone, 'clearAgent', 'known')).toMatchObject({ status: 503 })
  const warnings = [expect.stringContaining('its name is still taken')]
  expect(await operate(alone, 'clearAgent', 'stolen')).toMatchObject({ status: 200, warnings })
  expect(alone.node.agentIndex.get('stolen').state).toBe('removed')
  const backup = alone.node.records.restore([], true)
  expect(await run.finish(backup.catch(({ code }) => code))).toBe('minority')
  expect(await run.finish(alone.node.records.acquireLease('order', 'me', 1_000))).toBe(true)
  await heal()
  expect(faultsOf(alone)).toEqual([])
})

test('an agent removal made without quorum wins over later approvals, but not over a new agent with the same name', async () => {
  const { run, sim, sites, operate, heal } = await cluster(3)
  const [first, , last] = sites
  const joinKey = await run.finish(run.makeJoinKey(first.node, 3, { needsApproval: true }))
  for (const name of ['a', 'b']) await run.finish(run.enroll(first.node, name, joinKey))
  run.isolate([last])
  await sim.run(15_000)
  await operate(last, 'removeAgent', 'a')
  for (let i = 0; i < 3; i++) {
    expect(await operate(first, 'approveAgent', 'a')).toMatchObject({ status: 200 })
  }
  await operate(first, 'clearAgent', 'b')
  expect(await run.finish(run.enroll(first.node, 'b', joinKey))).toBe('enrolled')
  await operate(last, 'removeAgent', 'b')
  await heal()
  expect(['a', 'b'].map((name) => first.node.agentIndex.get(name).state)).toEqual([
    'removed',
    'pending',
  ])
})

test('an agent removal made without quorum wins over later changes and 1,000 re-enrollments', async () => {
  const { run, sim, sites, operate } = await cluster(3)
  const [{ node }, , last] = sites
  const joinKey = await run.finish(run.makeJoinKey(node, 2, { reenroll: 'allow' }))
  for (const name of ['a', 'b']) await run.finish(run.enroll(node, name, joinKey))
  run.isolate([last])
  await sim.run(15_000)
  const change = async (at, i) => run.finish(at.operate('changeAgent', 'a', { listen: [`a${i}`] }))
  expect(await change(last.node, 0)).toMatchObject({ status: 503 })
  for (const name of ['a', 'b']) await operate(last, 'removeAgent', name)
  for (let i = 0; i < 40; i++) expect(await change(node, i)).toMatchObject({ status: 200 })
  for (let i = 0; i < 1_000; i++) {
    expect(await run.finish(run.enroll(node, 'b', joinKey))).toBe('enrolled')
  }
  await run.heal()
  for (const { agentIndex } of run.running) {
    expect(['a', 'b'].map((name) => agentIndex.get(name).state)).toEqual(['removed', 'removed'])
  }
  expect(await run.finish(run.enroll(node, 'b', joinKey))).toMatch(/^409/)
  expect(sim.violation).toBeUndefined()
}, 240_000)

test('late removals of a deleted agent undo neither its deletion nor the removal of its successor', async () => {
  const { run, sim, sites, operate, heal } = await cluster(3)
  const [first, , last] = sites
  for (const name of ['a', 'b']) await run.finish(run.enroll(first.node, name))
  run.isolate([last])
  await sim.run(15_000)
  for (const name of ['a', 'b']) await operate(first, 'clearAgent', name)
  await run.finish(run.enroll(first.node, 'b'))
  for (const site of [first, last]) await operate(site, 'removeAgent', 'b')
  for (let i = 0; i < 40; i++) await operate(last, 'removeAgent', 'a')
  await heal()
  expect(last.node.agentIndex.get('a')).toBeUndefined()
  expect(last.node.agentIndex.get('b').state).toBe('removed')
})

test('a removal outlives its agent for a limited time if a node has missed the deletion', async () => {
  const { run, sim, sites, ask, operate } = await cluster(3)
  const [first, , last] = sites
  await ask(first, 'a')
  await operate(first, 'removeAgent', 'a')
  run.isolate([last])
  await sim.run(15_000)
  await operate(first, 'clearAgent', 'a')
  const removals = first.node.records.list(AGENT_REMOVAL_RECORD)
  expect(removals).toMatchObject([{ expiresAtMs: expect.any(Number) }])
  expect(await ask(first, 'a')).toBe('enrolled')
  expect(first.node.agentIndex.get('a').state).toBe('approved')
})

test('a removal without a removal record, as 0.4.0 stored it, wins over 28 re-enrollments', async () => {
  const { run, sim, sites } = await cluster(3)
  const [{ node }, , last] = sites
  const joinKey = await run.finish(run.makeJoinKey(node, 1, { reenroll: 'allow' }))
  await run.finish(run.enroll(node, 'a', joinKey))
  run.isolate([last])
  await sim.run(15_000)
  const value = { ...node.agentIndex.get('a'), state: 'removed' }
  await run.finish(last.node.records.putAll(AGENT_RECORD, [['a', { value, step: 30 }]]))
  for (let i = 0; i < 28; i++) await run.finish(run.enroll(node, 'a', joinKey))
  await run.heal()
  await run.until(() =>
    node.agentIndex.get('a').state === 'removed' ? undefined : 'a is admitted',
  )
  expect(sim.violation).toBeUndefined()
})

test('a wrong clock on the coordinator only blocks enrollments sent to that node', async () => {
  const { run, sim, sites, ask, operate } = await cluster(3)
  const [wrong, other] = sites
  run.jump(wrong, YEARS_MS)
  expect(await ask(wrong)).toMatch(/^503 the clock of this node is wrong/)
  expect(await ask(other, 'pump')).toBe('enrolled')
  expect(await operate(wrong, 'clearAgent', 'pump')).toMatchObject({ status: 200 })
  expect(other.node.agentIndex.get('pump')).toBeUndefined()
  expect(sim.violation).toBeUndefined()
})

test('a clock jump during an enrollment does not resurrect an agent whose record was deleted', async () => {
  const { run, sim, sites, ask, operate } = await cluster(3)
  const [first] = sites
  await ask(first, 'stolen')
  await operate(first, 'clearAgent', 'stolen')
  const enrolling = run.enroll(first.node, 'pump')
  await sim.run(1)
  run.jump(first, YEARS_MS)
  await run.finish(enrolling)
  expect(first.node.agentIndex.get('stolen')).toBeUndefined()
})

test('the last of three nodes still enrolls agents after the other two shut down simultaneously', async () => {
  const { run, sim, sites, ask } = await cluster(3)
  await run.finish(Promise.all(sites.slice(0, 2).map(async ({ node }) => run.stop(node))))
  expect(await ask(sites[2])).toBe('enrolled')
  expect(sites[2].node.majority.members).toEqual(['n2'])
  expect(sim.violation).toBeUndefined()
})

test('after all three nodes shut down, two of them restart with new ids and can enroll agents', async () => {
  const { run, sim, sites, ask } = await cluster(3, true)
  await run.finish(Promise.all(sites.map(async ({ node }) => run.stop(node))))
  for (const site of sites.slice(1)) run.start(site)
  await run.until(() => run.unsettled())
  expect(await ask(sites[1])).toBe('enrolled')
  expect(sim.violation).toBeUndefined()
})

test('crashed pods that return with new ids and empty disks do not accumulate as voters', async () => {
  const { run, sim, sites, ask } = await cluster(3, true)
  for (const site of [...sites, ...sites]) {
    site.node.end()
    site.disk = new VotingDisk()
    run.start(site)
    await run.until(() => run.unsettled())
  }
  expect(sites[0].node.majority.members.toSorted()).toEqual(sites.map(({ id }) => id).sort())
  expect(await ask(sites[0])).toBe('enrolled')
  expect(sim.violation).toBeUndefined()
})

test('a node that lost its disk neither bootstraps alone nor counts towards a quorum', async () => {
  const { run, sim, sites, ask, heal } = await cluster(3)
  const [first, wiped, stale] = sites
  run.isolate([stale])
  await sim.run(15_000)
  expect(await ask(first, 'pump')).toBe('enrolled')
  wiped.node.end()
  wiped.disk = new VotingDisk()
  run.isolate([wiped])
  run.start(wiped)
  await sim.run(10_000)
  expect(await ask(wiped)).toEqual(MINORITY)
  run.clearFaults()
  run.isolate([first])
  await sim.run(15_000)
  expect(await ask(stale, 'pump')).toEqual(MINORITY)
  await heal()
})

test('in a partitioned two-node cluster, the first voter keeps quorum, and the second needs an operator override', async () => {
  const { run, sim, sites, ask } = await cluster(2)
  const { members } = sites[0].node.majority
  const [first, second] = members.map((id) => sites.find((site) => site.id === id))
  run.isolate([first])
  await sim.run(15_000)
  expect([await ask(first), await ask(second)]).toEqual(['enrolled', MINORITY])
  first.node.end()
  expect(await run.finish(second.node.majority.removeAbsentMembers())).toEqual([first.id])
  expect(await ask(second)).toBe('enrolled')
})
