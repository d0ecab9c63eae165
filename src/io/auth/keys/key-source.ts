import type { IssuerMetadata } from './issuer-metadata.ts'
import type { VerificationKey } from './verification-key.ts'

/** Supplies a verifier's keys, which may change at run time. */
export interface KeySource {
  /**
   * Incremented whenever the keys change. Tokens verified under an older version are verified
   * again.
   */
  readonly version: number
  /** The current keys. */
  readonly keys: readonly VerificationKey[]
  /** The issuer's metadata, if the keys were located through discovery. */
  readonly metadata?: IssuerMetadata | undefined
  /** Loads the keys. Rejects only on errors that require a configuration change. */
  start(): Promise<void>
  close(): void
  /** Keys that may have signed a token with this `kid` and `alg`. */
  findCandidates(id: string | undefined, algorithm: string): readonly VerificationKey[]
  /** Reloads the keys because none matches a token from this client IP. */
  refresh(address: string): Promise<RefreshOutcome>
}

/**
 * The outcome of `refresh`.
 *
 * - `looked`: the keys are up to date.
 * - `failed`: the keys could not be loaded, so the token may still be valid.
 * - `paused`: the refresh was rate limited; a later one may find the key.
 */
export type RefreshOutcome = 'looked' | 'failed' | 'paused'

/** Returns the keys that match a token's `kid` and `alg`. */
export function findMatchingKeys(
  keys: readonly VerificationKey[],
  id: string | undefined,
  algorithm: string,
): readonly VerificationKey[] {
  return keys.filter(
    (key) =>
      (key.id === undefined || id === undefined || key.id === id) &&
      key.algorithms.includes(algorithm),
  )
}
