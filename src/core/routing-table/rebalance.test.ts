import fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  upstreamsAboveAverage,
  upstreamsToHandOver,
  upstreamsToDonate,
  upstreamsToShed,
} from './rebalance.ts'

const CONFIG = { threshold: 0.2, shedRate: 0.05, minConns: 50 }

test.each([
  ['nothing when rebalancing is disabled', 900, [0, 0], { ...CONFIG, threshold: 0 }, 0],
  ['nothing without other nodes', 900, [], CONFIG, 0],
  ['nothing below the minimum', 49, [0, 0], CONFIG, 0],
  ['nothing within the threshold', 120, [90, 90], CONFIG, 0],
  ['a fraction of the average per round', 900, [0, 0], CONFIG, 15],
  ['only the excess above the threshold', 365, [300, 235], CONFIG, 5],
])('upstreamsToShed: when rebalancing, a node sheds %s', (_what, local, others, config, shed) => {
  expect(upstreamsToShed(local, others, config)).toBe(shed)
})

test('upstreamsToShed: a node never sheds below the cluster average', () => {
  const counts = fc.array(fc.nat({ max: 10_000 }), { minLength: 1, maxLength: 50 })
  const rate = fc.double({ min: 0, max: 1, noNaN: true })
  fc.assert(
    fc.property(fc.nat({ max: 10_000 }), counts, rate, rate, (local, others, threshold, shed) => {
      const config = { threshold, shedRate: shed, minConns: 0 }
      const left = local - upstreamsToShed(local, others, config)
      const total = others.reduce((sum, count) => sum + count, local)
      expect(left === local || left >= total / (others.length + 1)).toBe(true)
    }),
  )
})

test.each([
  [3, [0, 3], 1],
  [9, [0, 0], 6],
  [4, [3, 3], 0],
  [0, [3, 3], 0],
  [3, [], 0],
])('upstreamsAboveAverage: a node with %d and peers with %j has %d', (local, others, excess) => {
  expect(upstreamsAboveAverage(local, others)).toBe(excess)
})

test('upstreamsToDonate: an underloaded node ends up with at least as many upstreams as the least loaded peer', () => {
  const counts = fc.array(fc.nat(10_000), { minLength: 1, maxLength: 50 })
  fc.assert(
    fc.property(counts, fc.nat(10_000), (others, seeker) => {
      const lent = others.map((local) => upstreamsToDonate(local, seeker, others.length + 1))
      const left = others.map((local, i) => local - (lent[i] as number))
      const all = lent.reduce((sum, count) => sum + count, seeker)
      expect(all).toBeGreaterThanOrEqual(Math.min(...left))
    }),
  )
  expect(upstreamsToDonate(43, 41, 3)).toBe(1)
  expect(upstreamsToDonate(41, 41, 3)).toBe(0)
})

test.each([
  ['a worker above the node average sheds upstreams', [200, 0], [], [10, 0]],
  ['only the excess above the threshold moves', [123, 77], [], [3, 0]],
  ['less loaded nodes do not affect the result', [200, 0], [0], [10, 0]],
  ['a worker keeps its fraction of the cluster average', [100, 0], [200, 200, 200], [0, 0]],
])('upstreamsToHandOver: %s', (_name, workers, others, counts) => {
  const config = { threshold: 0.2, shedRate: 0.1, minConns: 10 }
  expect(upstreamsToHandOver(workers, others, config)).toEqual(counts)
})
