import { expect, test } from 'vitest'
import { PROBLEMS_PER_CODE_MAX, ProblemList, TEXT_LENGTH_MAX } from './problem-list.ts'

const DISK = { code: 'disk-unwritable', text: 'full', remedy: 'free space' }
const rules = (count) =>
  Array.from({ length: count }, (_, i) => ({ ...DISK, code: 'invalid-rule', subject: `r${i}` }))

function scene() {
  const world = { nowMs: 1_000, faults: [] }
  const list = new ProblemList(() => world.nowMs)
  list.watch(() => world.faults)
  return { world, list }
}

test('ProblemList: a problem keeps its original start time when its description changes', () => {
  const { world, list } = scene()
  world.faults = [DISK]
  expect(list.takeChanges()).toEqual({ raised: [{ ...DISK, sinceMs: 1_000 }], cleared: [] })
  Object.assign(world, { nowMs: 2_000, faults: [{ ...DISK, text: 'read-only' }] })
  expect(list.takeChanges()).toEqual({ raised: [], cleared: [] })
  world.faults = []
  const cleared = [{ ...DISK, text: 'read-only', sinceMs: 1_000 }]
  expect(list.takeChanges()).toEqual({ raised: [], cleared })
  world.faults = [DISK]
  expect(list.listActive()).toMatchObject([{ sinceMs: 2_000 }])
})

test('ProblemList: reading the current problems does not consume pending changes', () => {
  const { world, list } = scene()
  world.faults = [DISK]
  list.listActive()
  expect(list.takeChanges().raised).toHaveLength(1)
  world.faults = []
  list.listActive()
  expect(list.takeChanges().cleared).toHaveLength(1)
})

test('ProblemList: summarizes problems beyond the per-code limit without hiding problems with other codes', () => {
  const { world, list } = scene()
  world.faults = rules(PROBLEMS_PER_CODE_MAX)
  expect(list.listActive().map(({ subject }) => subject)).toEqual(
    world.faults.map((f) => f.subject),
  )
  world.faults = [...rules(PROBLEMS_PER_CODE_MAX + 1), DISK]
  expect(list.listActive().slice(PROBLEMS_PER_CODE_MAX)).toMatchObject([
    { code: 'invalid-rule', text: '1 more of this kind', remedy: DISK.remedy },
    DISK,
  ])
  list.takeChanges()
  world.faults = [...rules(10_000), DISK]
  expect(list.listActive()).toHaveLength(PROBLEMS_PER_CODE_MAX + 2)
  expect(list.takeChanges()).toEqual({ raised: [], cleared: [] })
})

test('ProblemList: truncates a description that exceeds the length limit', () => {
  const { world, list } = scene()
  const longest = 'x'.repeat(TEXT_LENGTH_MAX)
  world.faults = [{ ...DISK, text: longest, remedy: `${longest}x` }]
  expect(list.listActive()).toMatchObject([{ text: longest, remedy: `${longest}…` }])
})
