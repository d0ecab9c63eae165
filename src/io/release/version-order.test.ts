import { expect, test } from 'vitest'
import { compareVersions } from './version-order.ts'

test('a prerelease sorts below its release, and an invalid version below all others', () => {
  const sorted = ['', 'dev', '0.9.0', '0.10.0', '1.0.0-rc.2', '1.0.0-rc.10', '1.0.0', '1.0.1']
  expect(sorted.toReversed().toSorted(compareVersions)).toEqual(sorted)
})
