import { expect, onTestFinished, test, vi } from 'vitest'
import * as memoryLimit from '../memory/memory-limit.ts'
import { loadConfig } from '../config/read/load-config.ts'
import { section } from '../config/schema/section.ts'
import {
  parseCpuMax,
  usableCores,
  resolveNodeWorkerCount,
  resolveWorkerCount,
  workerCountField,
  maxWorkersForMemory,
} from './worker-count.ts'

const root = section({ workers: workerCountField({ default: 1, help: 'Processes.' }) })
const settingOf = (...argv: string[]) => loadConfig(root, { argv }).workers

test('workers: defaults to 1, and accepts a number or "auto" for one worker per core', () => {
  expect(resolveWorkerCount(settingOf())).toBe(1)
  expect(resolveWorkerCount(settingOf('--workers=3'))).toBe(3)
  expect(resolveWorkerCount(settingOf('--workers=auto'))).toBeGreaterThanOrEqual(1)
})

test.each(['0', '257', '1.5', 'many'])('workers: rejects %s', (text) => {
  expect(() => settingOf(`--workers=${text}`)).toThrow(
    'workers must be an integer from 1 to 256, or auto',
  )
})

test('usableCores: applies the cgroup CPU limit, rounded up', () => {
  expect(usableCores(16, undefined)).toBe(16)
  expect(usableCores(16, parseCpuMax('150000 100000'))).toBe(2)
  expect(usableCores(2, parseCpuMax('800000 100000'))).toBe(2)
  expect(usableCores(4, parseCpuMax('5000 100000'))).toBe(1)
})

test('parseCpuMax: returns undefined when there is no limit', () => {
  expect(['max 100000', '-1 100000', '', ' '].map(parseCpuMax)).toEqual([
    undefined,
    undefined,
    undefined,
    undefined,
  ])
})

test.each([
  [64, 1],
  [256, 1],
  [512, 1],
  [768, 2],
  [1_024, 3],
  [Infinity, Infinity],
])('maxWorkersForMemory: %d MiB fits %d workers', (mib, count) => {
  expect(maxWorkersForMemory(mib * 2 ** 20)).toBe(count)
})

test('workers: in a small container, "auto" resolves to 1 and an explicit number is unchanged', () => {
  const memory = vi.spyOn(memoryLimit, 'getMemoryLimit').mockReturnValue(256 * 2 ** 20)
  onTestFinished(() => memory.mockRestore())
  expect(resolveWorkerCount(settingOf('--workers=auto'))).toBe(1)
  expect(resolveWorkerCount(settingOf('--workers=3'))).toBe(3)
})

test.each([
  ['win32', 'auto', 1],
  ['win32', '1', 1],
  ['win32', '2', undefined],
  ['darwin', '2', 2],
])('on %s, a node resolves workers=%s to %s', (platform, value, count) => {
  expect(resolveNodeWorkerCount(settingOf(`--workers=${value}`), platform)).toBe(count)
})
