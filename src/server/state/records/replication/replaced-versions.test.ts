import { expect, test } from 'vitest'
import {
  coverAllUpTo,
  coversVersion,
  mergeReplacedVersions,
  parseReplacedVersions,
} from './replaced-versions.ts'

const of = (nodeId, counter) => ({ floor: 0, writers: [{ nodeId, counter }] })

test('ReplacedVersions: tracks a separate version watermark for each writer', () => {
  const both = [of('a', 7), of('b', 3), of('a', 5)].reduce(mergeReplacedVersions)
  const covered = (nodeId) =>
    [3, 7, 8].filter((counter) => coversVersion(both, { nodeId, counter }))
  expect(['a', 'b', 'c'].map(covered)).toEqual([[3, 7], [3], []])
  expect(parseReplacedVersions(JSON.parse(JSON.stringify(both)))).toEqual(both)
})

test('ReplacedVersions: stays bounded in size, and still treats the versions of evicted writers as replaced', () => {
  const versions = Array.from({ length: 100 }, (_, i) => ({ nodeId: `n${i}`, counter: i + 1 }))
  const all = versions
    .map(({ nodeId, counter }) => of(nodeId, counter))
    .reduce(mergeReplacedVersions, coverAllUpTo(0))
  expect([all.floor, all.writers.length]).toEqual([76, 24])
  expect(versions.every((version) => coversVersion(all, version))).toBe(true)
})

test('parseReplacedVersions: returns undefined for a malformed version vector, so all versions are treated as replaced', () => {
  for (const value of [undefined, { floor: 0 }, { floor: 0, writers: [{ nodeId: 'a' }] }]) {
    expect(parseReplacedVersions(value)).toBeUndefined()
  }
})
