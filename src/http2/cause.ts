import { ErrorCode } from './frame/frame.ts'

export type CauseKind =
  /** The peer sent RST_STREAM. */
  | 'peer-reset'
  /** The peer sent GOAWAY, and did not take the stream or did not finish it. */
  | 'peer-go-away'
  /** The peer broke a rule of frames, states or windows. */
  | 'protocol'
  /** The peer's message broke a rule of RFC 9113 §8. */
  | 'malformed'
  | 'head-too-large'
  /** The peer sent far more cheap frames than programs do. Only this kind suggests an attack. */
  | 'flood'
  /** The stream was evicted for `heldBytesMax` or the budget. */
  | 'held-too-much'
  /** `writeStallTimeoutMs` has passed. */
  | 'stalled'
  /** The owner ended it. */
  | 'local'
  /** The transport ended. */
  | 'lost'

/**
 * The reason for the abnormal end of a stream or a connection. It is no `Error`, because a peer
 * could make this side pay for stack traces.
 */
export interface Cause {
  readonly kind: CauseKind
  /** The code of the RST_STREAM or GOAWAY, as sent or received; CANCEL if there was none. */
  readonly code: number
  /** A few words for logs. Of the peer's text they quote at most the name of a field. */
  readonly detail: string
  /** Set if the connection ended, and the stream with it. */
  readonly isOfConnection?: true
  /** Set if the server certainly did not process the request, so that it may be repeated (§8.7). */
  readonly isUnprocessed?: true
}

/**
 * The code that a proxy passes on to the other side of a request; undefined if there is none.
 * REFUSED_STREAM stands for every end that is certainly unprocessed, and for no other.
 */
export function passedCode({ kind, code, isUnprocessed }: Cause): number | undefined {
  if (isUnprocessed === true) return ErrorCode.refusedStream
  return kind === 'peer-reset' && isPlainError(code) ? code : undefined
}

/**
 * Whether a code only says that a stream failed. Peers take NO_ERROR for the end of a whole body,
 * and repeat a request after REFUSED_STREAM or HTTP_1_1_REQUIRED; unknown codes mean nothing (§7).
 */
export function isPlainError(code: number): boolean {
  const isKnown = code > ErrorCode.none && code < ErrorCode.http11Required
  return isKnown && code !== ErrorCode.refusedStream
}
