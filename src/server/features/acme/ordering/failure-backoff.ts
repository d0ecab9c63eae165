// Computes how a failure updates a name's order progress and backoff. No clock and no I/O.

import { exponentialDelayMs } from '../../../../std/backoff.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { AcmeError, isPermanent, type AcmeErrorCode } from '../protocol/acme-error.ts'
import type { OrderProgress } from '../records.ts'
import { retryDelayMs, WEEK_MS, type NameStatus } from './schedule.ts'

const HOUR_MS = 3_600_000
const ERROR_CHARACTERS_MAX = 1_000

/** After this many failures, an order is resumed only if the CA reports it as finalized. */
export const ORDER_FAILURES_MAX = 3
/**
 * How long a finalized order is kept despite failures, since its certificate may have been issued.
 */
const FINALIZED_ORDER_TTL_MS = DAY_MS

/**
 * How long to wait before polling again if the CA gave no renewal information (RFC 9773 §4.3.3).
 */
export const ARI_POLL_INTERVAL_MS = DAY_MS / 4
/** The backoff and retry limit for transient ARI errors. */
const ARI_RETRY = { minMs: 60_000, factor: 3, count: 4 } as const

interface FailureClass {
  /** The failure counts against a CA rate limit: a failed validation or a wasted certificate. */
  readonly isValidation?: true
  /** A different challenge type may succeed. */
  readonly blamesChallenge?: true
  /** Resuming the order would fail in the same way. */
  readonly blamesOrder?: true
}

const FAILURE_CLASSES = {
  network: {},
  response: {},
  account: {},
  timeout: {},
  refused: {},
  solver: { blamesChallenge: true },
  undecided: { isValidation: true, blamesChallenge: true },
  validation: { isValidation: true, blamesChallenge: true, blamesOrder: true },
  certificate: { isValidation: true, blamesOrder: true },
} as const satisfies Record<AcmeErrorCode, FailureClass>

/** A progress update that clears all order fields. */
export const NO_ORDER = {
  orderUrl: undefined,
  orderKey: undefined,
  orderAccount: undefined,
  orderedMs: undefined,
  orderFailures: undefined,
} as const satisfies Partial<OrderProgress>

type StatusWithProgress = NameStatus & { readonly progress: OrderProgress }

/**
 * Returns the progress update after a failed attempt. `nextType` is the next challenge type to try.
 */
export function toFailureUpdate(
  status: StatusWithProgress,
  { error, nextType, nowMs }: { error: unknown; nextType: string; nowMs: number },
): Partial<OrderProgress> & { failures: number; error: string; retryMs: number } {
  const { failures, failedValidations = 0 } = status.progress
  const acmeError = error instanceof AcmeError ? error : undefined
  const { isValidation = false, blamesChallenge, blamesOrder = false } = classifyFailure(acmeError)
  const { isRateLimit = false, retryAfterMs = 0 } = acmeError ?? {}
  const backoffMs = retryDelayMs(status, { isValidation, nowMs })
  // An outage may end sooner than its Retry-After says, so cap that at an hour. A rate limit will
  // not.
  const requestedMs = Math.min(retryAfterMs, isRateLimit ? WEEK_MS : HOUR_MS)
  return {
    ...toOrderUpdate(status, blamesOrder, nowMs),
    failures: failures + 1,
    error: describeError(error).slice(0, ERROR_CHARACTERS_MAX),
    retryMs: Math.ceil(nowMs + Math.max(backoffMs, requestedMs)),
    isLimited: (isRateLimit && requestedMs >= backoffMs) || undefined,
    ...(isValidation && { failedValidations: failedValidations + 1 }),
    ...(blamesChallenge && { challenge: nextType }),
  }
}

function classifyFailure(acmeError: AcmeError | undefined): FailureClass {
  if (acmeError === undefined) return {}
  // No HTTP status means that the CA did not reject a request, but marked the order as invalid.
  if (acmeError.code === 'refused' && acmeError.status === undefined)
    return FAILURE_CLASSES.validation
  return isPermanent(acmeError) ? { blamesOrder: true } : FAILURE_CLASSES[acmeError.code]
}

/**
 * Decides whether to keep a failing order. Only the CA knows whether an order is finalized, because
 * the response to the finalize request may have been lost. So the order is marked rather than
 * dropped: the next attempt fetches its status and keeps it if it is finalized. Only an old order
 * is dropped without that check. Otherwise an order that is stuck in `processing`, or cannot be
 * fetched or downloaded, would block its name forever.
 */
function toOrderUpdate(
  { progress, certificate, isRenewal }: StatusWithProgress,
  isOrderBroken: boolean,
  nowMs: number,
): Partial<OrderProgress> {
  const { orderUrl, orderedMs = nowMs, orderFailures: previousFailures = 0 } = progress
  if (orderUrl === undefined) return NO_ORDER
  const orderFailures = Math.max(previousFailures + 1, isOrderBroken ? ORDER_FAILURES_MAX : 0)
  // For a renewal, leave half of the certificate's remaining validity for further orders.
  const remainingMs = certificate && isRenewal ? certificate.notAfterMs - orderedMs : Infinity
  const isOld = nowMs - orderedMs >= Math.min(FINALIZED_ORDER_TTL_MS, remainingMs / 2)
  return isOld && previousFailures >= ORDER_FAILURES_MAX ? NO_ORDER : { orderedMs, orderFailures }
}

/** Returns the progress update after a failed ARI request (RFC 9773 §4.3.3). */
export function toAriFailureUpdate(
  { askFailures = 0 }: OrderProgress,
  error: unknown,
  nowMs: number,
): Partial<OrderProgress> {
  const isTemporary =
    error instanceof AcmeError && (error.code === 'network' || (error.status ?? 0) >= 500)
  if (!isTemporary || askFailures >= ARI_RETRY.count) return { askMs: nowMs + ARI_POLL_INTERVAL_MS }
  const waitMs = Math.max(exponentialDelayMs(askFailures, ARI_RETRY), error.retryAfterMs)
  return { askMs: nowMs + Math.min(waitMs, ARI_POLL_INTERVAL_MS), askFailures: askFailures + 1 }
}
