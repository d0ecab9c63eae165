import { expect, test } from 'vitest'
import { PeerCatchUps } from './peer-catch-ups.ts'

/** `peers` has the start of each; `pass` returns the reads as `id@second`. */
function meetingsOf(peers: Map<string, number>, failing = new Set<string>()) {
  let second = 0
  const reads: string[] = []
  const order = { peers: () => [...peers.keys()], startedMs: (id: string) => peers.get(id) }
  const catchUps = new PeerCatchUps(order, async (id) => {
    reads.push(`${id}@${second}`)
    if (failing.has(id)) throw new Error('no response')
  })
  return async (seconds: number) => {
    for (const end = second + seconds; second < end; second++) await catchUps.tick(second * 1_000)
    return reads.splice(0)
  }
}

test('PeerCatchUps: a peer is read when it is new, has restarted or is back', async () => {
  const peers = new Map<string, number>()
  const pass = meetingsOf(peers)
  expect(await pass(10)).toEqual([])
  peers.set('a', 1).set('b', 1)
  expect(await pass(20)).toEqual(['a@10', 'b@10', 'a@15', 'b@15'])
  peers.set('a', 2).delete('b')
  expect(await pass(10)).toEqual(['a@30', 'a@35'])
  peers.set('b', 1)
  expect(await pass(10)).toEqual(['b@40', 'b@45'])
})

test('PeerCatchUps: a read that fails is repeated, but not without end', async () => {
  const failing = new Set(['a', 'b'])
  const pass = meetingsOf(new Map(Object.entries({ a: 1, b: 1 })), failing)
  await pass(2)
  failing.delete('a')
  const reads = await pass(100)
  expect(reads.filter((read) => read.startsWith('a'))).toEqual(['a@2', 'a@7'])
  expect(reads.at(-1)).toBe('b@29')
})
