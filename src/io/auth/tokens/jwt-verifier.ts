import type * as Library from 'jose'
import type { Logger } from '../../log/logger.ts'
import { clientNetwork } from '#std/client-network.ts'
import { describeError, errorCode } from '#std/errors.ts'
import type { Denied, RefusalReason } from '../gates/denial.ts'
import { FairQueue } from '#std/fair-queue.ts'
import { isScopedAdminToken, SCOPED_TOKEN_FORMAT_HINT } from './admin-scopes.ts'
import { formatClaimTime } from '../../jwt/claims.ts'
import { type PikoToken, readPikoToken } from '../../jwt/piko-token.ts'
import { CLOCK_SKEW_MAX_MS, type TokenPayload } from '../../jwt/token-identity.ts'
import { unroundedClaims } from '../../jwt/unverified-claims.ts'
import { type Grant, type GrantContext, readGrant } from './grant.ts'
import type { KeySource, RefreshOutcome } from '../keys/key-source.ts'
import type { KeyLease, KeyTrust } from '../keys/key-trust.ts'
import { isShareLink, SHARE_LINK_FORMAT_HINT } from './link-claim.ts'
import { hashToken, TokenCache } from './token-cache.ts'
import type { VerificationKey } from '../keys/verification-key.ts'

/** The JWT library. It is imported lazily, only by programs that verify tokens. */
type Jose = Pick<typeof Library, 'decodeProtectedHeader' | 'jwtVerify'>

/** The result of verifying a token: its permissions, or the reason it was rejected. */
export type Verdict = Grant | Denied

/** The token verifier of a port or tenant. See JwtVerifier for the methods. */
export type TokenVerifier = Pick<JwtVerifier, 'start' | 'isCached' | 'verify'>

/** Derives the grant from a token whose signature is valid. */
export type GrantReader = (
  payload: TokenPayload,
  context: GrantContext,
  header: Readonly<Record<string, unknown>>,
) => Verdict

export interface JwtVerifierOptions {
  readonly keySource: KeySource
  /** Undefined if the operator cannot remove the keys while the node runs. */
  readonly trust?: Pick<KeyTrust, 'getLease'>
  /**
   * Audience and issuer are checked unless empty. `issuer` may be a function that returns the
   * currently accepted `iss` values.
   */
  readonly audience: string
  readonly issuer: string | (() => string[])
  /** Allowed clock skew, applied to both `nbf` and `exp` (RFC 7519 §4.1.4). */
  readonly leewayMs?: number
  readonly requireEndpoints: boolean
  /**
   * Custom grant reader for third-party tokens, which must then have `exp`. By default the grant is
   * read from the `piko` claim.
   */
  readonly readGrant?: GrantReader
  readonly logger: Logger
  /** Called for each verified token. */
  readonly onVerified: (method: 'cache' | 'signature') => void
  /** Returns Unix time in ms. */
  readonly now?: () => number
}

const INVALID_TOKEN: Denied = { refused: 'invalid-token' }
const BUSY_DENIAL: Denied = { refused: 'busy' }
const THIRD_PARTY_SHARE_LINK_DENIAL: Denied = {
  refused: 'invalid-token',
  failed: {
    claim: 'piko.link',
    found: 'a link',
    expected: "no piko.link claim in a third-party issuer's token",
  },
}

/** The JWT header parameters that select a key. */
interface Header {
  readonly kid: string | undefined
  readonly alg: string
}

/** A token that is being verified. */
interface PendingToken {
  readonly token: string
  readonly hash: string
  readonly header: Header
}

/** Maximum token length. Longer than any real token sent in a header. */
export const TOKEN_CHARACTERS_MAX = 16 * 1024

/**
 * The JWS compact serialization, with no whitespace or padding (RFC 7515 §7.1 and §2). The library
 * ignores whitespace in the signature, so without this check a client could bypass the cache with
 * endless variants of one valid token.
 */
const COMPACT_JWS = /^[\w-]+\.[\w-]+\.[\w-]+$/

const CACHED_TOKENS_MAX = 10_000

/**
 * Maximum number of keys tried for a token without a key id, since signature checks are expensive.
 */
const CANDIDATES_MAX = 8

/** Maximum number of tokens waiting for a key refresh. */
const REFRESH_WAITERS_MAX = 256

/**
 * Verifies JSON Web Tokens (RFC 7519). The permitted algorithms come from the key, never from the
 * token's header. A verified token is cached by its hash until it expires or the keys change.
 */
export class JwtVerifier {
  private readonly options: JwtVerifierOptions
  private readonly now: () => number
  private readonly cache = new TokenCache(CACHED_TOKENS_MAX)
  /**
   * In-flight verifications by token hash, so that a burst with one token needs one signature
   * check.
   */
  private readonly pendingVerdicts = new Map<string, Promise<Verdict>>()
  private readonly limiter = new VerificationLimiter()
  /**
   * Tokens waiting for a key refresh. They have their own queue so that they do not block tokens
   * whose key is known.
   */
  private readonly refreshWaiters = new FairQueue<() => void>()
  /** Keys that the library failed to use and that have already been logged. */
  private readonly unusableKeys = new WeakSet<VerificationKey>()
  private jose: Promise<Jose> | undefined

  constructor(options: JwtVerifierOptions) {
    this.options = options
    this.now = options.now ?? Date.now
  }

  /** Loads the library, so that the first token does not wait for it. */
  async start(): Promise<void> {
    await this.load()
  }

  /** Whether the token is cached, so that `verify` returns its verdict synchronously. */
  isCached(token: string): boolean {
    return this.cache.get(hashToken(token), this.options.keySource.version) !== undefined
  }

  /**
   * Verifies a token. Returns synchronously if the token is cached; otherwise the token is queued
   * fairly by client subnet. Never rejects.
   */
  verify(token: string, address: string): Verdict | Promise<Verdict> {
    if (token.length > TOKEN_CHARACTERS_MAX) return INVALID_TOKEN
    const hash = hashToken(token)
    const cachedGrant = this.cache.get(hash, this.options.keySource.version)
    if (cachedGrant !== undefined) {
      this.options.onVerified('cache')
      return cachedGrant.expiresAtMs > this.now() ? cachedGrant : this.denyExpired(cachedGrant)
    }
    if (!COMPACT_JWS.test(token)) return INVALID_TOKEN
    const pendingVerdict = this.pendingVerdicts.get(hash)
    if (pendingVerdict !== undefined) return pendingVerdict
    const verdict = this.verifyUncached(token, hash, clientNetwork(address))
    this.pendingVerdicts.set(hash, verdict)
    return verdict
  }

  private denyExpired(grant: Grant): Denied {
    const { expiresAtMs, subject: sub } = grant
    const exp = (expiresAtMs - (this.options.leewayMs ?? 0)) / 1_000
    const denial = denyClaim('exp', { exp, sub }, this.options, this.now())
    return this.options.readGrant === undefined ? denial : { ...denial, expiredToken: grant }
  }

  private async verifyUncached(token: string, hash: string, address: string): Promise<Verdict> {
    try {
      const jose = await this.load()
      const header = parseHeader(jose, token)
      if (header === undefined) return INVALID_TOKEN
      const denial = await this.ensureMatchingKey(header, address)
      if (denial !== undefined) return denial
      if (!(await this.limiter.acquire(address))) return BUSY_DENIAL
      try {
        return await this.check(jose, { token, hash, header })
      } finally {
        this.limiter.release()
      }
    } catch (error) {
      this.options.logger.error('failed to verify token', { reason: describeError(error) })
      return { refused: 'unavailable' }
    } finally {
      this.pendingVerdicts.delete(hash)
    }
  }

  /**
   * Refreshes the keys if none matches the token's header. Returns a denial if there is still no
   * matching key.
   */
  private async ensureMatchingKey(
    { kid, alg }: Header,
    address: string,
  ): Promise<Denied | undefined> {
    const { keySource } = this.options
    if (keySource.findCandidates(kid, alg).length > 0) return undefined
    const outcome = await this.refreshKeys(address)
    if (outcome === 'failed') return { refused: 'unavailable' }
    if (outcome === 'busy') return BUSY_DENIAL
    if (keySource.findCandidates(kid, alg).length > 0) return undefined
    return denyUnknownKey({ kid, alg }, keySource.keys, outcome === 'paused')
  }

  private async refreshKeys(address: string): Promise<RefreshOutcome | 'busy'> {
    let resolveEvicted: () => void = () => {}
    const eviction = new Promise<'busy'>((resolve) => {
      resolveEvicted = () => resolve('busy')
    })
    const ticket = this.refreshWaiters.add(address, resolveEvicted)
    const evictedWaiter = this.refreshWaiters.evictAbove(REFRESH_WAITERS_MAX, ticket)
    evictedWaiter?.()
    if (evictedWaiter === resolveEvicted) return 'busy'
    try {
      return await Promise.race([this.options.keySource.refresh(address), eviction])
    } finally {
      this.refreshWaiters.remove(ticket)
    }
  }

  private async check(jose: Jose, { token, hash, header }: PendingToken): Promise<Verdict> {
    const { keySource, trust, onVerified } = this.options
    // Read the key version first. If the keys are rotated during verification, the result must not
    // be cached under the new version.
    const { version } = keySource
    onVerified('signature')
    const keys = keySource.findCandidates(header.kid, header.alg).slice(0, CANDIDATES_MAX)
    // Take the leases first too, so that a key that is removed in the meantime withdraws its lease.
    const leases = keys.map(({ fingerprint }) => trust?.getLease(fingerprint))
    for (const [index, key] of keys.entries()) {
      const verdict = await this.verifyWithKey(jose, token, key, leases[index])
      if (verdict === 'other-key') continue
      if (!('refused' in verdict)) this.cache.set(hash, verdict, version)
      return verdict
    }
    return INVALID_TOKEN
  }

  private async verifyWithKey(
    jose: Jose,
    token: string,
    verificationKey: VerificationKey,
    keyLease: KeyLease | undefined,
  ): Promise<Verdict | 'other-key'> {
    const { key, algorithms, fingerprint: keyFingerprint } = verificationKey
    const { audience, issuer, leewayMs = 0, requireEndpoints, readGrant: read } = this.options
    const context = { requireEndpoints, keyFingerprint, keyLease, leewayMs }
    const nowMs = this.now()
    try {
      const { payload, protectedHeader } = await jose.jwtVerify(token, key, {
        algorithms: [...algorithms],
        currentDate: new Date(nowMs),
        clockTolerance: leewayMs / 1_000,
        ...(audience !== '' && { audience }),
        ...(issuer !== '' && { issuer: typeof issuer === 'string' ? issuer : issuer() }),
        ...(read !== undefined && { requiredClaims: ['exp'] }),
      })
      if (read === undefined) return this.readOwnGrant(readPikoToken(token), context, nowMs)
      // Reject share links from third-party issuers: the `piko` claim of these tokens is
      // ignored, so they would be accepted as bearer tokens.
      if (isShareLink(payload)) return THIRD_PARTY_SHARE_LINK_DENIAL
      return read({ claims: payload, unrounded: unroundedClaims(token) }, context, protectedHeader)
    } catch (error) {
      if (!isClaimError(error))
        return errorToVerdict(error) ?? this.skipUnusableKey(verificationKey, error)
      const denial = denyClaim(error.claim, error.payload, this.options, nowMs)
      if (denial.refused !== 'expired-token' || read === undefined) return denial
      const payload = { claims: error.payload, unrounded: unroundedClaims(token) }
      const grant = read(payload, context, jose.decodeProtectedHeader(token))
      return 'refused' in grant ? denial : { ...denial, expiredToken: grant }
    }
  }

  /** Checks `exp` and `nbf` again, because the library knows only their lowercase names. */
  private readOwnGrant(token: PikoToken, context: GrantContext, nowMs: number): Verdict {
    const { identity, notBeforeMs, malformedTime, written } = token
    const { leewayMs = 0 } = context
    const deny = (name: string): Denied =>
      denyClaim(name, { ...written, sub: identity.subject }, this.options, nowMs)
    if (malformedTime !== undefined) return deny(malformedTime)
    if (identity.expiresAtMs + leewayMs <= nowMs) return deny('exp')
    if (notBeforeMs - leewayMs > nowMs) return deny('nbf')
    return readGrant(token, context) ?? deny('piko')
  }

  /**
   * Logs once and skips a key that the library cannot use. Another key may still verify the token.
   */
  private skipUnusableKey(key: VerificationKey, error: unknown): 'other-key' {
    if (this.unusableKeys.has(key)) return 'other-key'
    this.unusableKeys.add(key)
    const logFields = { 'key-id': key.id ?? '', reason: describeError(error) }
    this.options.logger.warn('skipping unusable verification key', logFields)
    return 'other-key'
  }

  private async load(): Promise<Jose> {
    this.jose ??= import('jose')
    return this.jose
  }
}

/**
 * Parses `kid` and `alg` from the token's header. They are untrusted and only used to select a key.
 */
function parseHeader(jose: Jose, token: string): Header | undefined {
  try {
    const { kid, alg } = jose.decodeProtectedHeader(token)
    const isValid = typeof alg === 'string' && (kid === undefined || typeof kid === 'string')
    return isValid ? { kid, alg } : undefined
  } catch {
    return undefined
  }
}

/**
 * Whether the error is a claim validation failure. This implies a valid signature, because the
 * library checks the signature first.
 */
function isClaimError(error: unknown): error is Library.errors.JWTClaimValidationFailed {
  const code = errorCode(error)
  return code === 'ERR_JWT_CLAIM_VALIDATION_FAILED' || code === 'ERR_JWT_EXPIRED'
}

/**
 * Maps a library error to a verdict. Returns undefined if the error was not caused by the token.
 */
function errorToVerdict(error: unknown): Verdict | 'other-key' | undefined {
  const code = errorCode(error)
  if (code === 'ERR_JWS_SIGNATURE_VERIFICATION_FAILED') return 'other-key'
  if (code?.startsWith('ERR_J') === true) return INVALID_TOKEN
  return undefined
}

/** Maximum number of concurrent signature checks. Enough to keep the thread pool busy. */
const CONCURRENT_CHECKS_MAX = 8

/**
 * Maximum number of tokens queued for a signature check. With most algorithms, a full queue takes a
 * few tens of milliseconds to process.
 */
const QUEUED_CHECKS_MAX = 256

/** Limits concurrent signature checks. Queued tokens are served round-robin by client address. */
class VerificationLimiter {
  private readonly queue = new FairQueue<(isAcquired: boolean) => void>()
  private runningCount = 0

  /**
   * Waits for a slot. Resolves with true once the check may run, after which `release` must be
   * called. Resolves with false if the queue is full.
   */
  async acquire(address: string): Promise<boolean> {
    if (this.runningCount < CONCURRENT_CHECKS_MAX) {
      this.runningCount += 1
      return true
    }
    return new Promise((resolve) => {
      this.queue.evictAbove(QUEUED_CHECKS_MAX, this.queue.add(address, resolve))?.(false)
    })
  }

  /** Releases a slot, handing it to the next queued token if there is one. */
  release(): void {
    const nextWaiter = this.queue.next()
    if (nextWaiter === undefined) this.runningCount -= 1
    else nextWaiter(true)
  }
}

/** The settings that claims are validated against. */
type ClaimExpectations = Pick<JwtVerifierOptions, 'audience' | 'issuer' | 'leewayMs'>

/**
 * Builds the denial for a correctly signed token with an invalid claim, including the actual and
 * expected values.
 */
function denyClaim(
  claim: string,
  claims: Readonly<Record<string, unknown>>,
  { audience, issuer, leewayMs = 0 }: ClaimExpectations,
  nowMs: number,
): Denied {
  const { [claim]: value, sub: subject } = claims
  const buildDenial = (refused: RefusalReason, found: unknown, expected: string): Denied => ({
    refused,
    failed: { claim, found, expected, subject },
  })
  if (claim === 'aud') return buildDenial('invalid-token', value, audience)
  if (claim === 'iss') {
    return buildDenial(
      'invalid-token',
      value,
      typeof issuer === 'string' ? issuer : issuer().join(' or '),
    )
  }
  if (claim === 'piko' && isShareLink(claims))
    return buildDenial('invalid-token', value, SHARE_LINK_FORMAT_HINT)
  if (claim === 'piko' && isScopedAdminToken(claims))
    return buildDenial('invalid-token', value, SCOPED_TOKEN_FORMAT_HINT)
  if (claim === 'piko')
    return buildDenial(
      'invalid-token',
      value,
      'an object with arrays of strings, and a string in tenant_id',
    )
  if (typeof value !== 'number') return buildDenial('invalid-token', value, 'a number of seconds')
  const valueMs = value * 1_000
  const found = formatClaimTime(valueMs / 1_000)
  if (claim === 'exp')
    return buildDenial(
      'expired-token',
      found,
      `after ${formatClaimTime((nowMs - leewayMs) / 1_000)}`,
    )
  const becomesValidSoon = valueMs - leewayMs - nowMs <= CLOCK_SKEW_MAX_MS
  const expected = `not after ${formatClaimTime((nowMs + leewayMs) / 1_000)}`
  return buildDenial(becomesValidSoon ? 'early-token' : 'invalid-token', found, expected)
}

/**
 * Builds the denial for a token that matches no key. `mayBeNewKey` means that the key refresh was
 * rate limited, so the key may have been published since the last load.
 */
function denyUnknownKey(
  { kid, alg }: { readonly kid: string | undefined; readonly alg: string },
  keys: readonly VerificationKey[],
  mayBeNewKey: boolean,
): Denied {
  const matchingKeys = keys.filter(({ id }) => id === undefined || kid === undefined || id === kid)
  if (matchingKeys.length === 0) {
    const refused = mayBeNewKey ? 'unknown-key' : 'invalid-token'
    return { refused, failed: { claim: 'kid', found: kid, expected: keys.map(({ id }) => id) } }
  }
  const expected = [...new Set(matchingKeys.flatMap(({ algorithms }) => algorithms))]
  return { refused: 'invalid-token', failed: { claim: 'alg', found: alg, expected } }
}
