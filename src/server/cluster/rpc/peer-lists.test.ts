import { expect, test } from 'vitest'
import { FakeCalls } from '#test/support/fakes/fake-calls.ts'
import { PeerLists } from './peer-lists.ts'

/**
 * Sets up node `a` and the peers in `held`. `peers` maps each peer visible to `a` to its start
 * time. `pass` returns the reads made by `a` as `id@second`. The reads do not modify any list.
 */
function worldOf(held: Readonly<Record<string, string[]>>) {
  const calls = new FakeCalls()
  const peers = new Map(Object.keys(held).flatMap((id) => (id === 'a' ? [] : [[id, 1]])))
  const reads: string[] = []
  let second = 0
  const nodes = Object.entries(held).map(([id, ids]) => {
    const items = () => (reads.push(`${id}@${second}`), ids)
    const shared = new PeerLists({
      calls: calls.from(id),
      nodeOrder: { peers: () => [...peers.keys()], getStartedMs: (peer) => peers.get(peer) },
      timers: { nowMs: () => second * 1_000 },
      updates: { name: 'news', onMessage: () => {} },
      digest: { name: 'digest', getIds: () => ids },
      lists: [{ name: 'list', items, merge: () => {} }],
    })
    calls.handle(id, ...shared.handlers)
    return shared
  })
  const pass = async (seconds: number) => {
    for (const end = second + seconds; second < end; second++) await nodes[0].tick()
    return reads.splice(0)
  }
  return { calls, peers, pass, own: nodes[0] }
}

test('PeerLists: fetches the list of a peer that is new, has restarted or has become reachable again', async () => {
  const { peers, pass, own } = worldOf({ a: [], b: [], c: [] })
  expect(own.isBehind).toBe(true)
  expect(await pass(20)).toEqual(['b@0', 'c@0', 'b@5', 'c@5'])
  expect(own.isBehind).toBe(false)
  peers.set('b', 2).delete('c')
  expect(await pass(10)).toEqual(['b@20', 'b@25'])
  peers.set('c', 1)
  expect(await pass(10)).toEqual(['c@30', 'c@35'])
})

test('PeerLists: retries a failed list fetch a limited number of times', async () => {
  const { calls, pass } = worldOf({ a: [], b: [], c: [], d: [] })
  for (const id of ['b', 'c', 'd']) calls.cutOff.add(id)
  await pass(2)
  calls.cutOff.delete('b')
  expect(await pass(27)).toEqual(['b@2', 'b@7'])
  calls.cutOff.delete('c')
  expect(await pass(1)).toEqual(['c@29'])
  calls.cutOff.delete('d')
  expect(await pass(100)).toEqual(['c@34'])
})

test("PeerLists: fetches a peer's list if its digest differs, and refetches only after a digest changes", async () => {
  const held = { a: ['1', '2'], b: ['2', '1'], c: ['1', '2', '3'] }
  const { pass } = worldOf(held)
  await pass(6)
  expect(await pass(39)).toEqual(['c@20'])
  held.c.push('4')
  expect(await pass(40)).toEqual(['c@60'])
  held.a.push('5')
  expect(await pass(40)).toEqual(['b@90', 'c@100'])
})

test('PeerLists: an unreachable peer does not block fetches from other peers', async () => {
  const { calls, pass } = worldOf({ a: [], b: [], lost: ['1'], d: ['1'] })
  expect(await pass(6)).toContain('b@0')
  calls.cutOff.add('lost')
  expect(await pass(29)).toEqual(['d@30'])
  calls.cutOff.clear()
  expect(await pass(30)).toEqual(['lost@50'])
})
