import { createHash } from 'node:crypto'
import type { ChallengeType } from '../settings.ts'

/** One proof of control that the authority asks for (RFC 8555 §8). */
export interface Challenge {
  /** The host name; for a wildcard, the name without `*.`. */
  readonly name: string
  /** Contains only characters of base64url, so it is safe in a path. */
  readonly token: string
  readonly keyAuthorization: string
}

/** The text of the TXT record that answers dns-01 (RFC 8555 §8.4). */
export function txtValueOf({ keyAuthorization }: Pick<Challenge, 'keyAuthorization'>): string {
  return createHash('sha256').update(keyAuthorization).digest('base64url')
}

/** Publishes the responses to challenges of one type. */
export interface ChallengeSolver {
  readonly type: ChallengeType
  /**
   * Publishes a response. A resumed order presents the same challenge again. A wildcard and its
   * base name have two challenges with one name at the same time.
   */
  present(challenge: Challenge, signal: AbortSignal): Promise<void>
  /**
   * Waits until the authority can see all that was presented, if `present` does not ensure that.
   */
  settle?(challenges: readonly Challenge[], signal: AbortSignal): Promise<void>
  /**
   * Withdraws a response. It is called after each `present`, even a failed one, unless the order
   * was aborted: the authority may still be validating, and another node may resume the order. Its
   * errors are ignored.
   */
  cleanUp(challenge: Challenge): Promise<void>
}
