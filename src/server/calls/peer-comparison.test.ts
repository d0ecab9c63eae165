import { expect, test } from 'vitest'
import { FakeCalls } from '../../../test/support/fake-calls.ts'
import { PeerComparison } from './peer-comparison.ts'

/** Node `a` and its peers; `pass` returns the reads of `a` as `id@second`. They change nothing. */
function comparing(held: Readonly<Record<string, string[]>>) {
  const calls = new FakeCalls()
  const reads: string[] = []
  let second = 0
  const [first] = Object.entries(held).map(([id, ids]) => {
    const comparison = new PeerComparison({
      calls: calls.from(id),
      name: 'digest',
      order: { peers: () => Object.keys(held).filter((other) => other !== id) },
      ids: () => ids,
      catchUp: async (nodeId) => void reads.push(`${nodeId}@${second}`),
    })
    calls.handle(id, comparison.handler)
    return comparison
  })
  const pass = async (seconds: number) => {
    for (const end = second + seconds; second < end; second++) await first?.tick(second * 1_000)
    return reads.splice(0)
  }
  return { calls, pass }
}

test('PeerComparison: a peer that differs is read, and again only after a change', async () => {
  const held = { a: ['1', '2'], b: ['2', '1'], c: ['1', '2', '3'] }
  const { calls, pass } = comparing(held)
  expect(await pass(45)).toEqual(['c@20'])
  expect(calls.count).toBe(4)
  held.c.push('4')
  expect(await pass(40)).toEqual(['c@60'])
  held.a.push('5')
  expect(await pass(40)).toEqual(['b@90', 'c@100'])
})

test('PeerComparison: an older or a lost peer holds up no other', async () => {
  const { calls, pass } = comparing({ a: [], older: ['1'], lost: ['1'], d: ['1'] })
  calls.handle('older')
  calls.cutOff.add('lost')
  expect(await pass(35)).toEqual(['d@30'])
  calls.cutOff.clear()
  expect(await pass(30)).toEqual(['lost@50'])
})
