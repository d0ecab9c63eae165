import { expect, test } from 'vitest'
import { readPikoToken } from '../../jwt/piko-token.ts'
import { allowsEndpoint, readGrant } from './grant.ts'

const open = { requireEndpoints: false, keyFingerprint: 'f' }
const strict = { ...open, requireEndpoints: true }

const token = (claims) =>
  readPikoToken(`e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.`)

/** Which of the two scopes a token's `piko` claim gives for the endpoint `orders`. */
function scopes(piko: unknown, options = open): string {
  const grant = readGrant(token({ piko }), options)
  if (grant === undefined) return 'malformed'
  const given = (['listen', 'connect'] as const).filter((scope) =>
    allowsEndpoint(grant, scope, 'orders'),
  )
  return given.join(' and ') || 'none'
}

test.each([
  [undefined, 'listen and connect', 'none'],
  [{}, 'listen and connect', 'none'],
  [{ endpoints: null }, 'listen and connect', 'none'],
  [{ endpoints: [] }, 'listen and connect', 'none'],
  [{ endpoints: ['orders'] }, 'listen and connect', 'listen and connect'],
  [{ endpoints: ['ord*'] }, 'listen and connect', 'listen and connect'],
  [{ endpoints: ['*'] }, 'listen and connect', 'listen and connect'],
  [{ endpoints: ['order', 'Orders', 'orders2', '*s', 'o*s'] }, 'none', 'none'],
  [{ listen: ['orders'] }, 'listen', 'listen'],
  [{ connect: ['orders'] }, 'connect', 'connect'],
  [{ listen: [] }, 'none', 'none'],
  [{ listen: [], endpoints: ['orders'] }, 'connect', 'connect'],
  [{ listen: ['orders'], endpoints: [] }, 'listen', 'listen'],
  [{ listen: ['orders'], connect: ['orders'] }, 'listen and connect', 'listen and connect'],
  [{ admin: 'read' }, 'none', 'none'],
  [{ admin: 'write', endpoints: ['orders'] }, 'listen and connect', 'listen and connect'],
  [{ admin: 'write', listen: ['orders'] }, 'listen', 'listen'],
  [{ admin: 'all' }, 'listen and connect', 'none'],
  [{ endpoints: 'orders' }, 'malformed', 'malformed'],
  [{ endpoints: [1] }, 'malformed', 'malformed'],
  [{ listen: {} }, 'malformed', 'malformed'],
  [{ tenant_id: 1 }, 'malformed', 'malformed'],
  [[], 'malformed', 'malformed'],
  ['orders', 'malformed', 'malformed'],
])(
  'the claim %j grants %s by default, and %s when require_endpoints is set',
  (piko, lenient, required) => {
    expect(scopes(piko)).toBe(lenient)
    expect(scopes(piko, strict)).toBe(required)
  },
)

test('a token without `exp` never expires', () => {
  expect(readGrant(token({}), open)?.expiresAtMs).toBe(Number.POSITIVE_INFINITY)
  expect(readGrant(token({ exp: 5 }), open)?.expiresAtMs).toBe(5_000)
})

test.each([
  ['read', 'read'],
  ['write', 'write'],
  ['Read', undefined],
  [true, undefined],
  [['read'], undefined],
  [undefined, undefined],
])('piko.admin: %j maps to the scope %s', (admin, scope) => {
  expect(readGrant(token({ piko: { admin } }), open)?.admin).toBe(scope)
})
