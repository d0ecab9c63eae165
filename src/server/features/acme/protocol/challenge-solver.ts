export type ChallengeType = 'http-01' | 'tls-alpn-01' | 'dns-01'

/** One proof of control that the authority asks for (RFC 8555 §8). */
export interface Challenge {
  /** The host name; for a wildcard, the name without `*.`. */
  readonly name: string
  /** Has only characters of base64url. */
  readonly token: string
  readonly keyAuthorization: string
}

/** Publishes the responses to challenges of one type. */
export interface ChallengeSolver {
  readonly type: ChallengeType
  /**
   * Publishes a response. A resumed order presents the same challenge again. A wildcard and its
   * base name have two challenges with one name at the same time.
   */
  present(challenge: Challenge, signal: AbortSignal): Promise<void>
  /** Resolves when the authority can see all that was presented, if that takes longer. */
  settle?(challenges: readonly Challenge[], signal: AbortSignal): Promise<void>
  /**
   * Follows each `present`, also one that failed. It does not follow when the caller aborts the
   * order: the authority may still be validating, and another node may resume. Errors are ignored.
   */
  cleanUp(challenge: Challenge): Promise<void>
}
