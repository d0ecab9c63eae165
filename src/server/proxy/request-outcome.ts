import type { ErrorCause, LocalReply } from '#io/net/http/local-reply.ts'
import { identifyError } from '#core/protocol/error-strings.ts'

/**
 * How a request or connection ended. The API, the dashboard, the CLI and the metrics share these
 * names. Each request has exactly one.
 */
export const REQUEST_OUTCOMES = [
  'succeeded',
  'service_error',
  'service_unreachable',
  'no_agent',
  'overloaded',
  'denied',
  'rate_limited',
  'cancelled',
] as const
export type RequestOutcome = (typeof REQUEST_OUTCOMES)[number]

/** Request counts by outcome. A missing outcome means 0. */
export type OutcomeCounts = Readonly<Partial<Record<RequestOutcome, number>>>

/** The outcomes that indicate an outage. The others are caused by the client or by policy. */
export const FAILURE_OUTCOMES: readonly RequestOutcome[] = [
  'service_error',
  'service_unreachable',
  'no_agent',
  'overloaded',
]

/** The errors that arise at the far end of a tunnel. On a share, they concern only its owner. */
export const OWNER_CAUSES: readonly ErrorCause[] = [
  'no_upstreams',
  'service_unreachable',
  'service_failed',
  'timeout',
  'tunnel_lost',
]

const OUTCOMES_BY_CAUSE: Readonly<Record<ErrorCause, RequestOutcome>> = {
  no_upstreams: 'no_agent',
  tunnel_lost: 'no_agent',
  relay: 'no_agent',
  service_unreachable: 'service_unreachable',
  service_failed: 'service_unreachable',
  timeout: 'service_unreachable',
  refused: 'denied',
  client_closed: 'cancelled',
  client_timeout: 'cancelled',
}

interface FinishedRequest {
  readonly status: number
  readonly cause?: ErrorCause | undefined
  readonly reply?: Pick<LocalReply, 'status' | 'outcome'> | undefined
}

/**
 * A rejection is a denial even with a 5xx status, such as a forwarding loop or a failed sign-in.
 * Any client can provoke one, so it must not look like an outage. `reply.outcome` overrides this.
 */
export function classifyOutcome({ status, cause, reply }: FinishedRequest): RequestOutcome {
  // A connection is counted when it opens, so the way it closes must not change its outcome.
  if (status === 101) return 'succeeded'
  if (reply?.outcome !== undefined) return reply.outcome
  if (cause === undefined) return status >= 500 ? 'service_error' : 'succeeded'
  const isRateLimited = cause === 'refused' && (reply?.status ?? status) === 429
  return isRateLimited ? 'rate_limited' : OUTCOMES_BY_CAUSE[cause]
}

export function countFailures(counts: OutcomeCounts): number {
  return FAILURE_OUTCOMES.reduce((sum, outcome) => sum + (counts[outcome] ?? 0), 0)
}

/** Whether at least 1% of an endpoint's requests failed, the latest one within a minute. */
export function isDegraded(
  health:
    | { outcomes?: OutcomeCounts | undefined; last_error?: { time: string } | undefined }
    | undefined,
  nowMs: number,
): boolean {
  const { outcomes = {}, last_error: error } = health ?? {}
  const isRecent = error !== undefined && nowMs - Date.parse(error.time) < 60_000
  return isRecent && 99 * countFailures(outcomes) >= (outcomes.succeeded ?? 0)
}

/** Returns the display name, such as `service error`. */
export function formatOutcome(outcome: RequestOutcome): string {
  return outcome.replace('_', ' ')
}

/** Removes the prefix of a reason that only repeats the outcome. */
export function shortenReason(reason: string): string {
  const { code, subject = reason } = identifyError(reason)
  return code === 'upstream-unreachable' ? subject : reason
}

interface RequestSummary {
  readonly status: number
  readonly protocol: string
  readonly path: string
  readonly request_headers: Readonly<Record<string, readonly string[]>>
}

/**
 * Formats a request's status for the CLI and the dashboard. Every established connection is
 * recorded with status 101, so its kind is shown instead.
 */
export function formatStatus(request: RequestSummary): string {
  const { status, protocol, path, request_headers: headers } = request
  if (status !== 101) return String(status)
  if (protocol === 'TCP' || protocol === 'TLS') return protocol
  if (path.startsWith('/_piko/v1/tcp/')) return 'TCP'
  return headers['Upgrade']?.[0]?.toLowerCase() === 'websocket' ? 'WebSocket' : 'Upgrade'
}
