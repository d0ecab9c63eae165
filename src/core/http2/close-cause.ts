import { ErrorCode } from './frame/frame.ts'

export type CloseCauseKind =
  /** The peer sent RST_STREAM. */
  | 'peer-reset'
  /** The peer sent GOAWAY, and either did not accept the stream or did not finish it. */
  | 'peer-go-away'
  /** The peer violated a framing, stream state or flow control rule. */
  | 'protocol'
  /** The peer's message is malformed according to RFC 9113 §8. */
  | 'malformed'
  | 'head-too-large'
  /** The peer exceeded a flood limit. No other close cause suggests an attack. */
  | 'flood'
  /**
   * The stream was evicted because the connection's buffer limit or the shared one was exceeded.
   */
  | 'held-too-much'
  /** A write made no progress for `writeStallTimeoutMs`. */
  | 'stalled'
  /** The local side closed the stream or connection. */
  | 'local'
  /** The underlying transport closed. */
  | 'lost'

/**
 * Why a stream or connection ended abnormally. This is not an `Error`, because capturing a stack
 * trace for every reset would let a peer waste our CPU time.
 */
export interface CloseCause {
  readonly kind: CloseCauseKind
  /** The RST_STREAM or GOAWAY error code that was sent or received; CANCEL if there was none. */
  readonly code: number
  /** A short description for logs. It contains no peer-supplied text except a header name. */
  readonly detail: string
  /** Set if the stream ended because its connection closed. */
  readonly isConnectionLevel?: true
  /** Set if the server definitely did not process the request, so it is safe to retry (§8.7). */
  readonly isUnprocessed?: true
}

/**
 * Returns the reset code that a proxy should propagate to the other side of a request, if any. The
 * result is REFUSED_STREAM if and only if the request is known to be unprocessed.
 */
export function toForwardedResetCode({
  kind,
  code,
  isUnprocessed,
}: CloseCause): number | undefined {
  if (isUnprocessed === true) return ErrorCode.refusedStream
  return kind === 'peer-reset' && isForwardableErrorCode(code) ? code : undefined
}

/**
 * Whether an error code only signals failure and is thus safe to propagate. Peers treat NO_ERROR as
 * the end of a complete body, and retry after REFUSED_STREAM or HTTP_1_1_REQUIRED. Unknown codes
 * have no meaning (§7).
 */
export function isForwardableErrorCode(code: number): boolean {
  const isKnownCode = code > ErrorCode.none && code < ErrorCode.http11Required
  return isKnownCode && code !== ErrorCode.refusedStream
}
