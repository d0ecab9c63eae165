import { expect, test } from 'vitest'
import { HistoryGaps, mergeEndedRuns } from './history-gaps.ts'

const N1 = { nodeId: 'n1', startedMs: 1 }
const N2 = { nodeId: 'n2', startedMs: 2 }
const ENDED = [{ ...N2, endedMs: 20 }]

test.each([
  ['stays away', [N1], 119, ENDED],
  ['restarts with its ID', [N1, { nodeId: 'n2', startedMs: 25 }], 30, ENDED],
  ['restarts with a new ID', [N1, { nodeId: 'n3', startedMs: 25 }], 30, ENDED],
  ['returns from a partition', [N1, N2], 30, []],
  ['has been away for the retention time', [N1], 120, []],
])('HistoryGaps: a node that %s', (_name, liveRuns, nowMs, expected) => {
  const gaps = new HistoryGaps(100)
  gaps.update([N1, N2], 10)
  gaps.update([N1], 20)
  expect(gaps.update(liveRuns, nowMs)).toEqual(expected)
})

test('mergeEndedRuns: lists a node once, and not if only a peer cannot reach it', () => {
  const reports = [{ ...N2, endedMs: 22 }, ...ENDED, { ...N1, endedMs: 30 }]
  expect(mergeEndedRuns(reports, [N1])).toEqual([{ ...N2, endedMs: 22 }])
})
