import { YamuxError, type YamuxErrorCode } from '../yamux/errors.ts'

/**
 * The reset code with which the client end closes the path of a finished connection. Any other
 * reset code aborts the connection, and after a reset without a code, only the path is lost. The
 * codes are not frames, so that they overtake queued data and nodes in between can send them too.
 */
export const FINISHED_RESET_CODE = 126

/** Why a connection was aborted. */
export const ABORT_REASONS = {
  unknown: { resetCode: 127, text: 'the other end reset the connection' },
  'service-reset': { resetCode: 125, text: 'the service reset the connection' },
  'client-reset': { resetCode: 124, text: 'the client reset the connection' },
  'agent-stopped': { resetCode: 123, text: 'the agent stopped or replaced its listener' },
  'node-stopped': { resetCode: 122, text: "the client's node stopped" },
  'credentials-invalid': {
    resetCode: 121,
    text: "the client's credentials were revoked or have expired",
  },
  'client-denied': { resetCode: 120, text: 'the client no longer has access to the endpoint' },
  'agent-denied': { resetCode: 119, text: 'the agent may no longer serve the endpoint' },
  'target-changed': { resetCode: 118, text: 'the network service was deleted or has a new target' },
  'target-denied': { resetCode: 117, text: "the agent's allowlist no longer permits the target" },
  'timed-out': { resetCode: 116, text: 'the connection was interrupted for too long' },
  'buffer-limit': { resetCode: 115, text: 'the other end exceeded its buffer limit' },
  'half-close-timeout': { resetCode: 114, text: 'the connection was half-closed and idle' },
} as const

export type AbortReason = keyof typeof ABORT_REASONS

const REASONS_BY_CODE = new Map(
  Object.entries(ABORT_REASONS).map(([reason, { resetCode }]) => [resetCode, reason]),
) as ReadonlyMap<number, AbortReason>

const REASONS_BY_ERROR: Readonly<Partial<Record<YamuxErrorCode, AbortReason>>> = {
  'not-resumed': 'timed-out',
  'budget-spent': 'buffer-limit',
  'half-close-timeout': 'half-close-timeout',
}

/** The end of a resumable connection that one of its ends, or a node, has aborted. */
export class ConnectionAbortedError extends YamuxError {
  readonly reason: AbortReason
  /** False if this end aborted the connection. */
  readonly isFromPeer: boolean

  constructor(reason: AbortReason, isFromPeer = false) {
    const isAfterData = isFromPeer && (reason === 'service-reset' || reason === 'client-reset')
    super('aborted', ABORT_REASONS[reason].text, { isAfterData })
    this.reason = reason
    this.isFromPeer = isFromPeer
  }
}

export function parseAbortCode(resetCode: number): ConnectionAbortedError {
  return new ConnectionAbortedError(REASONS_BY_CODE.get(resetCode) ?? 'unknown', true)
}

/** Returns the reset code that tells the other end why a connection failed. */
export function toAbortCode(error: YamuxError): number {
  if (error instanceof ConnectionAbortedError) return ABORT_REASONS[error.reason].resetCode
  return ABORT_REASONS[REASONS_BY_ERROR[error.code] ?? 'unknown'].resetCode
}
