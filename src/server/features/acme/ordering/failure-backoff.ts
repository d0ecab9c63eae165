// Computes the retry backoff and the new order state after a failed certificate order. Pure
// functions: no clock and no I/O.

import { exponentialDelayMs } from '#std/backoff.ts'
import { DAY_MS } from '#std/duration.ts'
import { describeError } from '#std/errors.ts'
import { AcmeError, isPermanent, type AcmeErrorCode } from '../protocol/acme-error.ts'
import type { OrderProgress } from '../records.ts'
import { planValidationRetry } from './dns-retry.ts'
import { getRetryDelayMs, WEEK_MS, type HostCertificateStatus } from './schedule.ts'

const HOUR_MS = 3_600_000
const ERROR_CHARACTERS_MAX = 1_000

/** After this many failures, an order is resumed only if the CA reports it as finalized. */
export const ORDER_FAILURES_MAX = 3
/**
 * How long a finalized order is kept despite failures, since its certificate may have been issued.
 */
const FINALIZED_ORDER_TTL_MS = DAY_MS

/**
 * The polling interval for ACME Renewal Information (ARI) when the CA provided none (RFC 9773
 * §4.3.3).
 */
export const ARI_POLL_INTERVAL_MS = DAY_MS / 4
/** The backoff and retry limit for transient ARI errors. */
const ARI_RETRY = { minMs: 60_000, factor: 3, count: 4 } as const

interface FailureClass {
  /**
   * Whether the failure counts against a CA rate limit. Examples are a failed validation and a
   * certificate that was issued but is unusable.
   */
  readonly isValidationFailure?: true
  /** Whether the failure is specific to the challenge type, so that another type may succeed. */
  readonly isChallengeSpecific?: true
  /** Whether the failure is specific to the order, so that resuming the order would fail again. */
  readonly isOrderSpecific?: true
}

const FAILURE_CLASSES = {
  network: {},
  response: {},
  account: {},
  timeout: {},
  refused: {},
  solver: { isChallengeSpecific: true },
  undecided: { isValidationFailure: true, isChallengeSpecific: true },
  validation: { isValidationFailure: true, isChallengeSpecific: true, isOrderSpecific: true },
  certificate: { isValidationFailure: true, isOrderSpecific: true },
} as const satisfies Record<AcmeErrorCode, FailureClass>

/** A partial OrderProgress that clears all fields of the current order. */
export const CLEARED_ORDER_FIELDS = {
  orderUrl: undefined,
  orderKey: undefined,
  orderAccount: undefined,
  orderedMs: undefined,
  orderFailures: undefined,
} as const satisfies Partial<OrderProgress>

type StatusWithProgress = HostCertificateStatus & { readonly progress: OrderProgress }

/**
 * Returns the changes to the stored order state after a failed attempt. `nextChallengeType` is the
 * next challenge type to try.
 */
export function toFailureUpdate(
  status: StatusWithProgress,
  { error, nextChallengeType, nowMs }: { error: unknown; nextChallengeType: string; nowMs: number },
): Partial<OrderProgress> & { failures: number; error: string; retryMs: number } {
  const { failures, failedValidations = 0 } = status.progress
  const acmeError = error instanceof AcmeError ? error : undefined
  const {
    isValidationFailure = false,
    isChallengeSpecific,
    isOrderSpecific = false,
  } = classifyFailure(acmeError)
  const { isRateLimitError = false, retryAfterMs = 0 } = acmeError ?? {}
  const regularBackoffMs = getRetryDelayMs(status, { isValidationFailure, nowMs })
  const { backoffMs, ...bucketUpdate } = isValidationFailure
    ? planValidationRetry(status.progress, regularBackoffMs, nowMs)
    : { backoffMs: regularBackoffMs }
  // Cap Retry-After at an hour for an outage, which may end early. For a rate limit, honour it for
  // up to a week.
  const caDelayMs = Math.min(retryAfterMs, isRateLimitError ? WEEK_MS : HOUR_MS)
  return {
    ...toOrderUpdate(status, isOrderSpecific, nowMs),
    ...bucketUpdate,
    failures: failures + 1,
    error: describeError(error).slice(0, ERROR_CHARACTERS_MAX),
    retryMs: Math.ceil(nowMs + Math.max(backoffMs, caDelayMs)),
    isLimited: (isRateLimitError && caDelayMs >= backoffMs) || undefined,
    ...(isValidationFailure && { failedValidations: failedValidations + 1 }),
    ...(isChallengeSpecific && { challenge: nextChallengeType }),
  }
}

function classifyFailure(acmeError: AcmeError | undefined): FailureClass {
  if (acmeError === undefined) return {}
  // A `refused` error without an HTTP status means that the CA marked the order itself as invalid.
  if (acmeError.code === 'refused' && acmeError.status === undefined)
    return FAILURE_CLASSES.validation
  return isPermanent(acmeError) ? { isOrderSpecific: true } : FAILURE_CLASSES[acmeError.code]
}

/**
 * Decides whether to keep a failing order. If the response to the finalize request was lost, only
 * the CA knows whether the order is finalized. The order is therefore kept with a failure count,
 * and the next attempt checks its status at the CA.
 *
 * An old order is dropped without that check. Otherwise, an order that is stuck in `processing` or
 * cannot be downloaded would block its host name forever.
 */
function toOrderUpdate(
  { progress, certificate, isRenewal }: StatusWithProgress,
  isOrderBroken: boolean,
  nowMs: number,
): Partial<OrderProgress> {
  const { orderUrl, orderedMs: orderedAtMs = nowMs, orderFailures: previousFailures = 0 } = progress
  if (orderUrl === undefined) return CLEARED_ORDER_FIELDS
  const orderFailures = Math.max(previousFailures + 1, isOrderBroken ? ORDER_FAILURES_MAX : 0)
  // For a renewal, give up on the order after half of the certificate's remaining validity, which
  // leaves time for a new order.
  const remainingMs = certificate && isRenewal ? certificate.notAfterMs - orderedAtMs : Infinity
  const isOrderStale = nowMs - orderedAtMs >= Math.min(FINALIZED_ORDER_TTL_MS, remainingMs / 2)
  return isOrderStale && previousFailures >= ORDER_FAILURES_MAX
    ? CLEARED_ORDER_FIELDS
    : { orderedMs: orderedAtMs, orderFailures }
}

/** Returns the changes to the stored order state after a failed ARI request (RFC 9773 §4.3.3). */
export function toAriFailureUpdate(
  { askFailures: ariFailures = 0 }: OrderProgress,
  error: unknown,
  nowMs: number,
): Partial<OrderProgress> {
  const isTemporary =
    error instanceof AcmeError && (error.code === 'network' || (error.status ?? 0) >= 500)
  if (!isTemporary || ariFailures >= ARI_RETRY.count) return { askMs: nowMs + ARI_POLL_INTERVAL_MS }
  const waitMs = Math.max(exponentialDelayMs(ariFailures, ARI_RETRY), error.retryAfterMs)
  return { askMs: nowMs + Math.min(waitMs, ARI_POLL_INTERVAL_MS), askFailures: ariFailures + 1 }
}
