import { expect, test } from 'vitest'
import { BanList, StrikeCounter } from './bans.ts'

const FIRST_MS = 10_000

test('BanList: a ban expires, and the IP then stays on probation for the same duration', () => {
  const list = new BanList(FIRST_MS)
  expect(list.remainingMs('a', 0)).toBe(0)
  list.ban('a', 0)
  list.ban('a', 5_000)
  expect([1, 9_999, 10_000].map((nowMs) => list.remainingMs('a', nowMs))).toEqual([9_999, 1, 0])
  expect([list.isOnProbation('a', 19_999), list.isOnProbation('b', 0)]).toEqual([true, false])
  expect(list.isOnProbation('a', 20_000)).toBe(false)
})

test('BanList: the ban duration doubles with each repeat, up to eight times the initial duration', () => {
  const list = new BanList(FIRST_MS)
  let nowMs = 0
  const lengths = Array.from({ length: 6 }, () => {
    list.ban('a', nowMs)
    const lengthMs = list.remainingMs('a', nowMs)
    nowMs += lengthMs
    return lengthMs
  })
  expect(lengths).toEqual([10_000, 20_000, 40_000, 80_000, 80_000, 80_000])
  list.ban('a', nowMs + 80_000)
  expect(list.remainingMs('a', nowMs + 80_000)).toBe(FIRST_MS)
})

test('BanList: evicts the oldest ban above 10,000 IPs', () => {
  const list = new BanList(FIRST_MS)
  for (let i = 0; i <= 10_000; i++) list.ban(`${i}`, 0)
  expect([list.remainingMs('0', 0), list.remainingMs('1', 0)]).toEqual([0, FIRST_MS])
})

test('StrikeCounter: counts violations per IP and resets the count after one second', () => {
  const strikes = new StrikeCounter()
  expect([0, 1, 2].map((ms) => strikes.record('a', 10_000 + ms))).toEqual([1, 2, 3])
  expect(strikes.record('b', 10_003)).toBe(1)
  expect(strikes.record('a', 10_999)).toBe(4)
  expect(strikes.record('a', 11_000)).toBe(1)
})
