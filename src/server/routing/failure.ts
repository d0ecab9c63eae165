import { FAILURE_FIELD } from '../../protocol/header-fields.ts'
import { parseFailure } from '../../protocol/service-failure.ts'
import { fieldValue } from '../../http/fields.ts'
import type { ResponseHead } from '../../http1/head/head-parser.ts'
import type { HttpViolation } from '../../http1/head/violation.ts'
import { ErrorCode } from '../../http2/frame/frame.ts'
import { ERROR_REPLIES, type ErrorCause, type LocalReply } from '../../net/http/local-reply.ts'
import { isDialFailure } from '../../net/socket/dial-failure.ts'
import { describeError } from '../../std/errors.ts'
import { formatDuration } from '../../std/duration.ts'
import { peerReason, type YamuxError, type YamuxErrorCode } from '../../yamux/errors.ts'

/** Causes that the end of a stream tells; for all others the connection below it failed. */
const STREAM_CAUSES: Readonly<Partial<Record<YamuxErrorCode, ErrorCause>>> = {
  declined: 'service_unreachable',
  reset: 'service_failed',
  'held-too-much': 'refused',
  'budget-spent': 'refused',
}

/** Whether no service has acted on a request whose stream ended so, before any response. */
export function isUnprocessed(error: YamuxError): boolean {
  const { code, resetCode } = error
  if (code === 'refused' || code === 'declined') return true
  return resetCode === ErrorCode.refusedStream || isDialFailure(error)
}

/** The response to a request whose stream was lost; `nodeId`: on the way over that node. */
export function lostStream(error: YamuxError, nodeId: string | undefined): LocalReply {
  const connectionCause = nodeId === undefined ? 'tunnel_lost' : 'relay'
  const place = nodeId === undefined ? '' : `node ${nodeId}: `
  return {
    ...ERROR_REPLIES.unreachable,
    cause: STREAM_CAUSES[error.code] ?? connectionCause,
    detail: place + describe(error),
  }
}

/** A relay passes the code of a reset on, but not the agent's text. */
function describe(error: YamuxError): string {
  if (error.resetCode === undefined) return describeError(error)
  return peerReason(error) ?? `the service reset the stream with code ${error.resetCode}`
}

export function malformedResponse({ message }: HttpViolation): LocalReply {
  return { ...ERROR_REPLIES.unreachable, detail: `the response is malformed: ${message}` }
}

export const TRUNCATED_RESPONSE: LocalReply = {
  ...ERROR_REPLIES.unreachable,
  detail: 'the service closed the connection before the end of its response',
}

/** The end of a response waited for its client when the node ran out of buffers. */
export const EVICTED_RESPONSE: LocalReply = {
  ...ERROR_REPLIES.unreachable,
  resetCode: ErrorCode.enhanceYourCalm,
}

/** The response did not begin within `proxy.timeout`. */
export function lateResponse(timeoutMs: number): LocalReply {
  const detail = `no response within proxy.timeout, ${formatDuration(timeoutMs)}`
  return { ...ERROR_REPLIES.timeout, detail }
}

/** The failure that an agent reports in its own 502 or 504; undefined for a service's response. */
export function reportedFailure({ status, fields }: ResponseHead): LocalReply | undefined {
  if (status !== 502 && status !== 504) return undefined
  const failure = parseFailure(fieldValue(fields, FAILURE_FIELD))
  if (failure === undefined) return undefined
  const reply = status === 504 ? ERROR_REPLIES.timeout : ERROR_REPLIES.unreachable
  return { ...reply, cause: failure.cause, detail: failure.reason }
}
