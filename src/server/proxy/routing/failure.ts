import { FAILURE_HEADER } from '#core/protocol/piko-headers.ts'
import { parseFailure } from '#core/protocol/service-failure.ts'
import { headerValue } from '#core/http/headers.ts'
import type { ResponseHead } from '#core/http1/head/head-parser.ts'
import type { HttpViolation } from '#core/http1/head/violation.ts'
import { ErrorCode } from '#core/http2/frame/frame.ts'
import {
  ERROR_REPLIES,
  type ErrorCause,
  type LocalReply,
  requestError,
} from '#io/net/http/local-reply.ts'
import { isDialFailure } from '#io/net/socket/dial-failure.ts'
import { describeError } from '#std/errors.ts'
import { formatDuration } from '#std/duration.ts'
import { getPeerReason, type YamuxError, type YamuxErrorCode } from '#core/yamux/errors.ts'

/**
 * Maps stream-level errors to error causes. Any other code means that the underlying connection
 * failed.
 */
const STREAM_CAUSES: Readonly<Partial<Record<YamuxErrorCode, ErrorCause>>> = {
  declined: 'service_unreachable',
  reset: 'service_failed',
  aborted: 'service_failed',
  'held-too-much': 'refused',
  'budget-spent': 'refused',
}

/**
 * Whether this error, before any response, guarantees that no service has processed the request.
 */
export function isUnprocessed(error: YamuxError): boolean {
  const { code, resetCode } = error
  if (code === 'refused' || code === 'declined') return true
  return resetCode === ErrorCode.refusedStream || isDialFailure(error)
}

/**
 * Builds the reply for a request whose stream was lost. `nodeId` is set if it was relayed through
 * that node.
 */
export function lostStreamReply(error: YamuxError, nodeId: string | undefined): LocalReply {
  const connectionCause = nodeId === undefined ? 'tunnel_lost' : 'relay'
  const nodePrefix = nodeId === undefined ? '' : `node ${nodeId}: `
  return {
    ...ERROR_REPLIES.unreachable,
    cause: STREAM_CAUSES[error.code] ?? connectionCause,
    // The stream exceeded a memory limit.
    ...(STREAM_CAUSES[error.code] === 'refused' && { outcome: 'overloaded' }),
    detail: nodePrefix + describeStreamError(error),
    isAfterData: error.isAfterData,
  }
}

/** Describes a stream error. A relay forwards the reset code but not the agent's message. */
function describeStreamError(error: YamuxError): string {
  if (error.resetCode === undefined) return describeError(error)
  return getPeerReason(error) ?? `the service reset the stream with code ${error.resetCode}`
}

export function malformedResponse({ message }: HttpViolation): LocalReply {
  return { ...ERROR_REPLIES.unreachable, detail: `the response is malformed: ${message}` }
}

export const TRUNCATED_RESPONSE: LocalReply = {
  ...ERROR_REPLIES.unreachable,
  detail: 'the service closed the connection before the end of its response',
  isAfterData: true,
}

/**
 * The error for a response that is aborted because the node ran out of buffer memory before the
 * client had read all of it.
 */
export const EVICTED_RESPONSE: LocalReply = {
  ...ERROR_REPLIES.unreachable,
  outcome: 'overloaded',
  isNodeFailure: true,
  resetCode: ErrorCode.enhanceYourCalm,
}

/** Builds the reply for a response that did not start within `proxy.timeout`. */
export function timeoutReply(timeoutMs: number): LocalReply {
  const detail = `no response within proxy.timeout, ${formatDuration(timeoutMs)}`
  return { ...ERROR_REPLIES.timeout, detail }
}

const REPORTED_STATUSES: ReadonlySet<number> = new Set([400, 401, 403, 429, 502, 503, 504])

/** The headers of an agent's 4xx response that the node's replacement keeps. */
const REFUSAL_HEADERS = ['WWW-Authenticate', 'Retry-After'] as const

/**
 * Parses the failure that an agent reports in an error response that it generated. Returns
 * undefined for a service's own response.
 */
export function parseReportedFailure({ status, headers }: ResponseHead): LocalReply | undefined {
  if (!REPORTED_STATUSES.has(status)) return undefined
  const failure = parseFailure(headerValue(headers, FAILURE_HEADER))
  if (failure === undefined) return undefined
  if (status === 503) {
    if (failure.cause !== 'refused') return undefined
    return { ...ERROR_REPLIES.lowMemory, error: failure.reason }
  }
  if (status < 500) {
    if (failure.cause !== 'refused') return undefined
    const keptHeaders: Record<string, string> = {}
    for (const name of REFUSAL_HEADERS) {
      const value = headerValue(headers, name.toLowerCase())
      if (value !== undefined) keptHeaders[name] = value
    }
    return { ...requestError(status, failure.reason), headers: keptHeaders }
  }
  const reply = status === 504 ? ERROR_REPLIES.timeout : ERROR_REPLIES.unreachable
  return { ...reply, cause: failure.cause, detail: failure.reason }
}
