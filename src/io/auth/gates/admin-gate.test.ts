import { expect, test } from 'vitest'
import { checkAdminScope } from './admin-gate.ts'
import type { AdminScope } from '../tokens/grant.ts'

const YES = undefined
const READ = 'admin-read-required'
const WRITE = 'admin-write-required'

test.each([
  // [the claim piko.admin, [read with an unshared key, with a shared key, write with each]]
  [undefined, [YES, READ, WRITE, WRITE]],
  ['read', [YES, YES, WRITE, WRITE]],
  ['write', [YES, YES, YES, YES]],
] as const)(
  'AdminGate: writing requires the write scope, and reading requires a scope or an ' +
    'admin-only key (piko.admin: %s)',
  (admin, wanted) => {
    const uses: readonly [AdminScope, boolean][] = [
      ['read', false],
      ['read', true],
      ['write', false],
      ['write', true],
    ]
    expect(uses.map((use) => checkAdminScope({ admin }, ...use)?.refused)).toEqual(wanted)
  },
)
