import { expect, test } from 'vitest'
import { makeSigningKey, signToken } from '#test/support/auth/token-keys.ts'
import { RecordingLogger } from '#test/support/piko/recording-logger.ts'
import { JwtVerifier, type JwtVerifierOptions } from './jwt-verifier.ts'
import type { KeySource, RefreshOutcome } from '../keys/key-source.ts'
import { StaticKeys } from '../keys/key-sources.ts'
import { parseEcdsaKey, createHmacKey, type VerificationKey } from '../keys/verification-key.ts'

const signer = makeSigningKey('ES256')
const other = makeSigningKey('ES256')
const NOW_S = 1_800_000_000

/** Creates a verifier with a fake clock, and records how each token was verified. */
function start(options: Partial<JwtVerifierOptions> = {}) {
  const clock = { nowMs: NOW_S * 1_000 }
  const how: string[] = []
  const keySource = new StaticKeys([parseEcdsaKey(signer.verifier)])
  const logger = new RecordingLogger()
  const verifier = new JwtVerifier({
    keySource,
    audience: '',
    issuer: '',
    requireEndpoints: false,
    logger,
    onVerified: (way) => how.push(way),
    now: () => clock.nowMs,
    ...options,
  })
  const outcome = async (token: string, address = 'a') => {
    const verdict = await verifier.verify(token, address)
    return 'refused' in verdict ? verdict.refused : 'in'
  }
  return { verifier, outcome, keys: keySource, clock, how, logger }
}

test("a token's signature is verified once for a burst of requests, and later requests hit the cache", async () => {
  const { verifier, outcome, how } = start()
  const token = await signToken(signer, { exp: NOW_S + 60 })
  expect(verifier.isCached(token)).toBe(false)
  const burst = await Promise.all(Array.from({ length: 50 }, async () => outcome(token)))
  expect(new Set(burst)).toEqual(new Set(['in']))
  expect(how).toEqual(['signature'])
  expect(verifier.isCached(token)).toBe(true)
  expect(verifier.verify(token, 'a')).not.toBeInstanceOf(Promise)
  expect(how).toEqual(['signature', 'cache'])
})

test('a cached token is rejected once it expires', async () => {
  const { outcome, clock } = start()
  const token = await signToken(signer, { exp: NOW_S + 60 })
  expect(await outcome(token)).toBe('in')
  clock.nowMs += 59_999
  expect(await outcome(token)).toBe('in')
  clock.nowMs += 1
  expect(await outcome(token)).toBe('expired-token')
})

test('a token from a third-party issuer must have `exp`', async () => {
  const { outcome } = start({ readGrant: () => ({ expiresAtMs: Infinity }) })
  expect(await outcome(await signToken(signer, { exp: NOW_S + 60 }))).toBe('in')
  expect(await outcome(await signToken(signer, { exp: undefined }))).toBe('invalid-token')
})

test('a token is rejected before `nbf` and accepted from then on', async () => {
  const { outcome, clock } = start()
  const token = await signToken(signer, { nbf: NOW_S + 1 })
  expect(await outcome(token)).toBe('early-token')
  clock.nowMs += 1_000
  expect(await outcome(token)).toBe('in')
})

test.each([
  [{ piko: { Endpoints: ['a'] } }, { listen: ['a'], connect: ['a'] }],
  [{ Piko: { ENDPOINTS: ['a'] } }, { listen: ['a'], connect: ['a'] }],
  [{ piko: { endpoints: null, Endpoints: ['a'] } }, { connect: ['a'] }],
  [{ piko: { endpoints: ['a'], Endpoints: ['*'] } }, { connect: ['a'] }],
  [{ piko: { endpoints: ['a'] }, Piko: { connect: ['*'] } }, { connect: ['a'] }],
  [{ piko: { Listen: ['a'], Tenant_ID: 't' } }, { listen: ['a'], connect: [], tenantId: 't' }],
  [{ piko: { Connect: ['a'], Targets: [] } }, { listen: [], connect: ['a'], targets: [] }],
  [{ piko: { Admin: 'write', Hosts: ['a.test'] } }, { admin: undefined, hosts: [] }],
  [{ Piko: { admin: 'write', hosts: ['a.test'] } }, { admin: undefined, hosts: [] }],
  [{ Piko: { Admin: 'read' } }, { admin: undefined, listen: [], connect: [] }],
  [{ piko: { Admin: 'read', Connect: ['a'] } }, { listen: [], connect: ['a'] }],
  [{ piko: { Admin: 'write', Endpoints: ['a'] } }, { listen: ['a'], connect: ['a'] }],
  [{ piko: { Admin: true } }, { listen: undefined, connect: undefined }],
  [{ Piko: { Admin_Scopes: ['device:read'], Endpoints: 'none' } }, { refused: 'invalid-token' }],
  [{ Piko: { Link: 'a.test', Connect: 'a' }, Exp: NOW_S + 1 }, { refused: 'invalid-token' }],
  [{ piko: { Connect: ['a'], TenantID: 't' } }, { connect: ['a'], tenantId: 't' }],
  [{ piko: { tenant_id: 'a', TenantID: 't' } }, { tenantId: 'a' }],
  [{ piko: { TenantID: 7 } }, { refused: 'invalid-token' }],
  [{ piko: { tenant_id: null } }, { refused: 'invalid-token' }],
  [{ Piko: { tenant_id: null } }, { tenantId: undefined }],
  [{ piko: null }, { refused: 'invalid-token' }],
  [{ Piko: ['a'] }, { refused: 'invalid-token' }],
  [{ Exp: NOW_S + 1, Nbf: NOW_S }, { expiresAtMs: (NOW_S + 1) * 1_000 }],
  [{ Exp: NOW_S }, { refused: 'expired-token' }],
  [{ Exp: 'tomorrow' }, { refused: 'invalid-token' }],
  [{ Nbf: NOW_S + 1 }, { refused: 'early-token' }],
])('only the restrictions in %j apply regardless of case', async (claims, verdict) => {
  const token = await signToken(signer, { exp: undefined, ...claims })
  expect(await start().verifier.verify(token, 'a')).toMatchObject(verdict)
})

test('the claims that a revocation matches are read regardless of case', async () => {
  const claims = { Sub: 'bob', JTI: '42', Iat: NOW_S, Email: 'bob@example.com' }
  expect(await start().verifier.verify(await signToken(signer, claims), 'a')).toMatchObject({
    subject: 'bob',
    tokenId: '42',
    issuedAtMs: NOW_S * 1_000,
    aliases: ['bob@example.com'],
  })
})

test('a revocation can match a numeric `sub` or `jti` as text', async () => {
  const token = await signToken(signer, { sub: 17, jti: 42 })
  const verdict = await start().verifier.verify(token, 'a')
  expect(verdict).toMatchObject({ subject: undefined, aliases: ['17'], tokenId: '42' })
})

test('cached tokens are verified again after the keys change', async () => {
  const { outcome, keys } = start()
  const token = await signToken(signer)
  expect(await outcome(token)).toBe('in')
  keys.replace([parseEcdsaKey(other.verifier)])
  expect(await outcome(token)).toBe('invalid-token')
  keys.replace([parseEcdsaKey(other.verifier), parseEcdsaKey(signer.verifier)])
  expect(await outcome(token)).toBe('in')
})

test('a token is verified again if the keys changed during its verification', async () => {
  const { outcome, keys } = start()
  const token = await signToken(signer)
  const pending = outcome(token)
  keys.replace([parseEcdsaKey(other.verifier)])
  await pending
  expect(await outcome(token)).toBe('invalid-token')
})

test('a token signed with another secret is invalid', async () => {
  const keySource = new StaticKeys([createHmacKey('a secret that is long enough for HS256')])
  const { outcome } = start({ keySource })
  expect(await outcome(await signToken(makeSigningKey('HS256')))).toBe('invalid-token')
})

test.each([' ', '\t', '\n', '=', '+', '.'])(
  'a token with %j inserted at any position is invalid',
  async (odd) => {
    const { outcome, how } = start()
    const token = await signToken(signer)
    const ends = [...token.matchAll(/\./g)].map(({ index }) => index)
    for (const at of [0, ...ends, ...ends.map((end) => end + 1), token.length - 1, token.length]) {
      expect(await outcome(`${token.slice(0, at)}${odd}${token.slice(at)}`)).toBe('invalid-token')
    }
    expect(how).toEqual([])
  },
)

test('an oversized token is rejected without being parsed', async () => {
  const { outcome, how } = start()
  expect(await outcome(`${'a'.repeat(20_000)}.b.c`)).toBe('invalid-token')
  expect(how).toEqual([])
})

test('if the keys cannot be loaded, all tokens get a retryable error and the reason is logged', async () => {
  const keySource: KeySource = {
    version: 0,
    keys: [],
    start: async () => {},
    close: () => {},
    findCandidates: () => [],
    refresh: async () => {
      throw new Error('no disk')
    },
  }
  const { outcome, logger } = start({ keySource })
  expect(await outcome(await signToken(signer))).toBe('unavailable')
  expect(logger.entries.map(({ fields }) => fields['reason'])).toEqual(['no disk'])
})

test('tokens waiting for a key refresh do not block tokens with a known key', async () => {
  let answer: (outcome: RefreshOutcome) => void = () => {}
  const answered = new Promise<RefreshOutcome>((resolve) => {
    answer = resolve
  })
  const known = parseEcdsaKey(signer.verifier)
  const keySource: KeySource = {
    version: 0,
    keys: [],
    start: async () => {},
    close: () => {},
    findCandidates: (id) => (id === 'known' ? [known] : []),
    refresh: async () => answered,
  }
  const { outcome } = start({ keySource })
  const strange = await Promise.all(
    Array.from({ length: 300 }, async (_, i) => signToken(other, { sub: `${i}` }, 'strange')),
  )
  const waiting = strange.map(async (token) => outcome(token))
  expect(await outcome(await signToken(signer, {}, 'known'))).toBe('in')
  answer('looked')
  // Tokens beyond the queue limit are rejected as busy.
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(['invalid-token', 'busy']))
})

test('a flood of tokens from one IP is load-shed without blocking other IPs', async () => {
  const { outcome } = start()
  const flood = await Promise.all(
    Array.from({ length: 400 }, async (_, i) => signToken(other, { sub: `${i}` })),
  )
  const refused = flood.map(async (token) => outcome(token, 'attacker'))
  const good = ['b', 'c', 'd'].map(async (sub) => outcome(await signToken(signer, { sub }), sub))
  expect(await Promise.all(good)).toEqual(['in', 'in', 'in'])
  const outcomes = await Promise.all(refused)
  expect(new Set(outcomes)).toEqual(new Set(['invalid-token', 'busy']))
  // The queue is empty again.
  expect(await outcome(await signToken(signer, { sub: 'later' }), 'attacker')).toBe('in')
})

test('tokens waiting for a key refresh are evicted from the queue in favor of tokens from other IPs', async () => {
  let answer: (outcome: RefreshOutcome) => void = () => {}
  const answered = new Promise<RefreshOutcome>((resolve) => {
    answer = resolve
  })
  let known: readonly VerificationKey[] = []
  const keySource: KeySource = {
    version: 0,
    keys: [],
    start: async () => {},
    close: () => {},
    findCandidates: (id) => (id === 'new' ? known : []),
    refresh: async () => answered,
  }
  const { outcome } = start({ keySource })
  const strange = await Promise.all(
    Array.from({ length: 256 }, async (_, i) => signToken(other, { sub: `${i}` }, 'strange')),
  )
  const token = await signToken(signer, {}, 'new')
  const refused = strange.map(async (unknownToken) => outcome(unknownToken, 'attacker'))
  const good = outcome(token, 'a')
  // The latest token is dropped before there are new keys.
  expect(await refused.at(-1)).toBe('busy')
  known = [parseEcdsaKey(signer.verifier)]
  answer('looked')
  expect(await good).toBe('in')
  expect(await refused[0]).toBe('invalid-token')
})

test('a cached token is accepted immediately, even during a flood from the same address', async () => {
  const { verifier, outcome } = start()
  const token = await signToken(signer)
  await outcome(token, 'shared')
  const flood = Array.from({ length: 400 }, async (_, i) =>
    outcome(await signToken(other, { sub: `${i}` }), 'shared'),
  )
  expect(verifier.verify(token, 'shared')).not.toBeInstanceOf(Promise)
  await Promise.all(flood)
  expect(verifier.verify(token, 'shared')).not.toBeInstanceOf(Promise)
})

test('a key that the JWT library cannot use is skipped and logged once', async () => {
  const keySource = new StaticKeys([
    createHmacKey(''),
    createHmacKey('a secret that is long enough for HS256'),
  ])
  const { outcome, logger } = start({ keySource })
  const unknownKey = makeSigningKey('HS256')
  for (const sub of ['a', 'b']) {
    expect(await outcome(await signToken(unknownKey, { sub }))).toBe('invalid-token')
  }
  expect(logger.entries.map(({ message }) => message)).toEqual([
    'skipping unusable verification key',
  ])
})

const GOOD = { aud: 'piko', iss: 'idp' }

test.each([
  [{ aud: ['a', 'b'] }, 'invalid-token', ['aud', ['a', 'b'], 'piko']],
  [{ aud: undefined }, 'invalid-token', ['aud', undefined, 'piko']],
  [{ iss: 'idp/' }, 'invalid-token', ['iss', 'idp/', 'idp']],
  [{ exp: 1 }, 'expired-token', ['exp', '1970-01-01T00:00:01.000Z', /^after 2027-01-15T08:00:00/]],
  [{ exp: 'soon' }, 'invalid-token', ['exp', 'soon', 'a number of seconds']],
  [{ nbf: NOW_S + 300 }, 'early-token', ['nbf', /T08:05:00/, /^not after .*T08:00:00/]],
  [{ nbf: NOW_S + 301 }, 'invalid-token', ['nbf', /T08:05:01/, /^not after .*T08:00:00/]],
  [{ nbf: 1e300 }, 'invalid-token', ['nbf', /e\+300/, /^not after/]],
  [{ piko: { listen: 'a' } }, 'invalid-token', ['piko', { listen: 'a' }, /arrays of strings/]],
])(
  'the denial of %j reports the claim with its actual and expected values',
  async (claims, refused, values) => {
    const { verifier } = start({ audience: 'piko', issuer: 'idp' })
    const [claim, found, expected] = values.map((value) =>
      value instanceof RegExp ? expect.stringMatching(value) : value,
    )
    const verdict = await verifier.verify(await signToken(signer, { ...GOOD, ...claims }), 'a')
    expect(verdict).toEqual({ refused, failed: { claim, found, expected } })
  },
)

test('clock skew leeway applies to both `nbf` and `exp`, including for cached tokens', async () => {
  const { outcome, clock } = start({ leewayMs: 30_000 })
  const token = await signToken(signer, { nbf: NOW_S + 31, exp: NOW_S + 60 })
  expect(await outcome(token)).toBe('early-token')
  clock.nowMs += 1_000
  expect(await outcome(token)).toBe('in')
  clock.nowMs += 88_999
  const uncached = await signToken(signer, { exp: NOW_S + 60 })
  expect([await outcome(token), await outcome(uncached)]).toEqual(['in', 'in'])
  clock.nowMs += 1
  expect(await outcome(token)).toBe('expired-token')
})

test.each([
  ['an IPv6 network', (i) => `2001:db8::${i.toString(16)}`],
  ['one IP whose proxy reports varying ports', (i) => `203.0.113.9:${1_024 + i}`],
])('a flood of tokens from %s does not block other clients', async (_, addressOf) => {
  const { outcome } = start()
  const [forged, good] = await Promise.all([signToken(other, {}), signToken(signer, {})])
  const flood = Array.from({ length: 400 }, async (_each, i) => outcome(forged + i, addressOf(i)))
  expect(await outcome(good, '2001:db8:0:1::1')).toBe('in')
  expect(await Promise.all(flood)).toContain('busy')
})
