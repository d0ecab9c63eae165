import { expect, test } from 'vitest'
import { FakeCluster, keysOf, TENANT } from '#test/support/fakes/record-cluster.ts'

/**
 * Starts three members that each act as coordinator, as if they disagreed about which is oldest.
 */
async function members() {
  const cluster = new FakeCluster()
  const nodes = []
  for (const id of ['a', 'b', 'c']) nodes.push(await cluster.start(id, { coordinator: () => id }))
  await nodes[0].consensus.reconcile()
  return { cluster, nodes }
}

const take = async (node, owner, exclusion?) =>
  node.compareAndSet(TENANT, 'name', (held) => (held ? undefined : { value: { owner } }), exclusion)

/** Calls `step` before a node accepts its next proposal that has records. */
function beforeAccepting({ consensus: { voter } }, step) {
  const accept = voter.accept.bind(voter)
  voter.accept = async (request) => {
    if (request.decision.records.length > 0) {
      voter.accept = accept
      await step()
    }
    return accept(request)
  }
}

test('Consensus: a write accepted by only a minority is not applied on any node', async () => {
  const { cluster, nodes } = await members()
  const [a, b] = nodes
  beforeAccepting(a, () => cluster.cut('a'))
  await expect(take(a, 'a')).rejects.toMatchObject({ code: 'not-confirmed' })
  expect(keysOf(a)).toEqual([])
  expect(await take(b, 'b')).toBeDefined()
  cluster.heal()
  expect(await take(a, 'a')).toBeUndefined()
  expect(a.get(TENANT, 'name').value).toEqual({ owner: 'b' })
})

test('Consensus: the next proposer finishes a write that was committed but never broadcast', async () => {
  const { cluster, nodes } = await members()
  const [a, b, c] = nodes
  cluster.cut('c')
  beforeAccepting(b, () => cluster.cut('a'))
  expect(await take(a, 'a')).toBeDefined()
  expect(keysOf(b)).toEqual([])
  cluster.calls.cutOff.delete('c')
  expect(await take(c, 'c')).toBeUndefined()
  expect(c.get(TENANT, 'name').value).toEqual({ owner: 'a' })
})

test('Consensus: an in-flight proposal is rejected once a higher ballot supersedes it', async () => {
  const { cluster, nodes } = await members()
  const [a, b, c] = nodes
  cluster.cut('b')
  beforeAccepting(c, async () => {
    cluster.calls.cutOff.delete('b')
    cluster.cut('a')
    await take(b, 'b')
    cluster.calls.cutOff.delete('a')
  })
  await expect(take(a, 'a')).rejects.toMatchObject({ code: 'not-confirmed' })
  expect(c.get(TENANT, 'name').value).toEqual({ owner: 'b' })
})

test('Consensus: a new node does not bootstrap without a standalone peer that has left', async () => {
  const cluster = new FakeCluster()
  const a = await cluster.start('a')
  const peer = {
    id: 'a',
    status: 'unreachable',
    features: new Set(['later-tenant-cutoffs']),
    records: '',
  }
  cluster.cut('b')
  const b = await cluster.start('b', { coordinator: () => 'b', nodes: () => [peer] })
  await b.consensus.poll()
  expect(await take(a, 'a')).toBeDefined()
  peer.status = 'left'
  cluster.calls.cutOff.delete('b')
  await expect(take(b, 'b')).rejects.toMatchObject({ code: 'minority' })
})

test('Consensus: a voter does not catch up from a proposer that has restarted', async () => {
  const { cluster, nodes } = await members()
  const [a, b] = nodes
  const proposer = { nodeId: 'a', voterId: a.consensus.voter.state.ids.at(-1) }
  await b.consensus.voter.catchUp(proposer)
  await cluster.start('a')
  await expect(b.consensus.voter.catchUp(proposer)).rejects.toThrow('node a has restarted')
})

test('Consensus: a best-effort write loses to a proposal in flight for the same record', async () => {
  const [a] = (await members()).nodes
  let bestEffort: Promise<unknown> | undefined
  beforeAccepting(a, async () => {
    bestEffort = take(a, 'second', 'best-effort')
    // A write to another record does not wait for the proposal.
    await a.compareAndSet(TENANT, 'other', () => ({ value: {} }), 'best-effort')
  })
  expect(await take(a, 'first')).toBeDefined()
  expect(await bestEffort).toBeUndefined()
  expect(a.get(TENANT, 'name').value).toEqual({ owner: 'first' })
})

test('Consensus: a best-effort write succeeds if the proposal in flight loses its quorum', async () => {
  const { cluster, nodes } = await members()
  const [a] = nodes
  let bestEffort: Promise<unknown> | undefined
  beforeAccepting(a, async () => {
    cluster.cut('a')
    bestEffort = take(a, 'second', 'best-effort')
    await a.compareAndSet(TENANT, 'other', () => ({ value: {} }), 'best-effort')
  })
  await expect(take(a, 'first')).rejects.toMatchObject({ code: 'not-confirmed' })
  expect(await bestEffort).toBeDefined()
  expect(a.get(TENANT, 'name').value).toEqual({ owner: 'second' })
})
