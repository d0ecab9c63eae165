import { existsSync, readdirSync } from 'node:fs'
import { expect, test } from 'vitest'
import { QUICK_SYSTEM_TESTS } from './quick-system-tests.ts'

test('make test runs system tests of every feature area', () => {
  expect(QUICK_SYSTEM_TESTS.filter((path) => !existsSync(path))).toEqual([])
  const areas = readdirSync('test/system', { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)
  expect(new Set(QUICK_SYSTEM_TESTS.map((path) => path.split('/')[2]))).toEqual(new Set(areas))
})
