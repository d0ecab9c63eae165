import { WebSocketError } from '#io/websocket/error.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { ExceededLimits, Limit } from './exceeded-limits.ts'

/**
 * If `error` closed a yamux session or stream because a limit was exceeded, counts that violation.
 */
export function recordSessionLimit(
  exceededLimits: ExceededLimits,
  error: YamuxError,
  peer = '',
): void {
  const limit = limitForError(error)
  if (limit !== undefined) exceededLimits.record(limit, error.client || peer)
}

function limitForError(error: YamuxError): Limit | undefined {
  switch (error.code) {
    case 'flood':
      return 'flood'
    case 'peer-stalled':
      return 'unsent_bytes'
    case 'held-too-much':
      return 'upstream.limits.max_buffered_bytes'
    case 'budget-spent':
      return 'limits.max_buffered_bytes'
    case 'connection-lost':
      return isMessageTooBig(error.cause) ? 'upstream.limits.max_message_bytes' : undefined
    default:
      return undefined
  }
}

function isMessageTooBig(cause: unknown): boolean {
  return cause instanceof WebSocketError && cause.code === 'message-too-big'
}
