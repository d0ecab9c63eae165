import { expect, test } from 'vitest'
import { FakeCluster, keysOf, TENANT } from '../../../test/support/record-cluster.ts'

/** Three members. Each coordinates for itself, as when they disagree about who is the oldest. */
async function members() {
  const cluster = new FakeCluster()
  const nodes = []
  for (const id of ['a', 'b', 'c']) nodes.push(await cluster.start(id, { coordinator: () => id }))
  await nodes[0].majority.review()
  return { cluster, nodes }
}

const take = async (node, owner) =>
  node.compareAndSet(TENANT, 'name', (held) => (held ? undefined : { value: { owner } }))

/** Calls `step` before a node accepts its next decision with records. */
function beforeAccepting({ majority: { voter } }, step) {
  const accept = voter.accept.bind(voter)
  voter.accept = async (decision, after) => {
    if (decision.records.length > 0) {
      voter.accept = accept
      await step()
    }
    return accept(decision, after)
  }
}

test('Majority: a write that only a minority has accepted is in force nowhere', async () => {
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

test('Majority: the next node completes a decision that no push has delivered', async () => {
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

test('Majority: a decision that is overtaken on its way is refused', async () => {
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
