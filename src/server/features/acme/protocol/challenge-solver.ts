import { createHash } from 'node:crypto'
import type { ChallengeType } from '../settings.ts'

/** A challenge with which the CA verifies control of a name (RFC 8555 §8). */
export interface Challenge {
  /** The host name; for a wildcard, the name without `*.`. */
  readonly name: string
  /**
   * The challenge token. Contains only base64url characters, so it is safe to use in a URL path.
   */
  readonly token: string
  readonly keyAuthorization: string
}

/** Computes the TXT record value for a dns-01 challenge (RFC 8555 §8.4). */
export function computeTxtValue({ keyAuthorization }: Pick<Challenge, 'keyAuthorization'>): string {
  return createHash('sha256').update(keyAuthorization).digest('base64url')
}

/** Publishes the responses to one type of challenge. */
export interface ChallengeSolver {
  readonly type: ChallengeType
  /**
   * Publishes a challenge response. Must be idempotent, because a resumed order presents the same
   * challenge again. A wildcard and its base domain produce two concurrent challenges for the same
   * name.
   */
  present(challenge: Challenge, signal: AbortSignal): Promise<void>
  /**
   * Waits until the published responses have propagated and are visible to the CA. Only needed if
   * `present` does not already wait for propagation.
   */
  waitForPropagation?(challenges: readonly Challenge[], signal: AbortSignal): Promise<void>
  /**
   * Removes a challenge response. Called after every `present`, even a failed one, unless the order
   * was aborted: the CA may then still be validating, and another node may resume the order. Errors
   * are ignored.
   */
  cleanUp(challenge: Challenge): Promise<void>
}
