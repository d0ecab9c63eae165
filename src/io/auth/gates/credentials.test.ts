import { expect, test } from 'vitest'
import { findCredentials } from './credentials.ts'

const none = { tokenHeader: undefined, tenantId: '' }

test.each([
  ['no credentials', [], { ...none, token: { refused: 'missing-authorization' } }],
  [
    'an empty header',
    ['Authorization', ''],
    { ...none, token: { refused: 'missing-authorization' } },
  ],
  [
    'x-piko-authorization takes precedence in any position',
    ['Authorization', 'Bearer a', 'X-Piko-Authorization', 'Bearer b'],
    { tokenHeader: 'x-piko-authorization', tenantId: '', token: 'b' },
  ],
  [
    'an empty x-piko-authorization, which is ignored',
    ['x-piko-authorization', '', 'authorization', 'Bearer a'],
    { tokenHeader: 'authorization', tenantId: '', token: 'a' },
  ],
  [
    'the first of several headers is used',
    ['authorization', 'Bearer a', 'authorization', 'Bearer b', 'x-piko-tenant-id', 't'],
    { tokenHeader: 'authorization', tenantId: 't', token: 'a' },
  ],
  [
    'a second space is part of the token',
    ['authorization', 'Bearer  a'],
    { tokenHeader: 'authorization', tenantId: '', token: ' a' },
  ],
])('%s', (_name, fields, expected) => {
  expect(findCredentials(fields, '192.0.2.1')).toEqual({ ...expected, address: '192.0.2.1' })
})
