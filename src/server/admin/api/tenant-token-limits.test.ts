import { expect, test } from 'vitest'
import { TenantTokenLimits } from './tenant-token-limits.ts'

test.each([
  ['port', 10, 360_000],
  ['rule', 1_000, 86_400],
])('a tenant may delete a burst of %s objects, and then one per interval', (kind, count, ms) => {
  const limits = new TenantTokenLimits()
  for (let i = 0; i < count; i++) {
    expect(limits.checkDeletion('a', kind, 0)).toBeUndefined()
    limits.countDeletion('a', kind, 0)
  }
  expect(limits.checkDeletion('a', kind, ms - 1)).toMatchObject({ code: 'limit-reached' })
  expect(limits.checkDeletion('b', kind, ms - 1)).toBeUndefined()
  expect(limits.checkDeletion('a', kind, ms)).toBeUndefined()
})
