// Computes how a failure updates a name's order progress and backoff. No clock and no I/O.

import { growingMs } from '../../../../std/backoff.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { AcmeError, isPermanent, type AcmeErrorCode } from '../protocol/acme-error.ts'
import type { Progress } from '../records.ts'
import { retryDelayMs, WEEK_MS, type NameStatus } from './schedule.ts'

const HOUR_MS = 3_600_000
const ERROR_CHARACTERS_MAX = 1_000

/** After this many failures, an order is resumed only if the CA reports it as finalized. */
export const ORDER_FAILURES_MAX = 3
/**
 * How long a finalized order is kept despite failures, since its certificate may have been issued.
 */
const FINALIZED_KEPT_MS = DAY_MS

/**
 * How long to wait before polling again if the CA gave no renewal information (RFC 9773 §4.3.3).
 */
export const ASK_AGAIN_MS = DAY_MS / 4
/** The backoff and retry limit for transient ARI errors. */
const ASK_RETRY = { minMs: 60_000, factor: 3, count: 4 } as const

interface Consequence {
  /** The failure counts against a CA rate limit: a failed validation or a wasted certificate. */
  readonly isValidation?: true
  /** A different challenge type may succeed. */
  readonly blamesChallenge?: true
  /** Resuming the order would fail in the same way. */
  readonly blamesOrder?: true
}

const CONSEQUENCES = {
  network: {},
  response: {},
  account: {},
  timeout: {},
  refused: {},
  solver: { blamesChallenge: true },
  undecided: { isValidation: true, blamesChallenge: true },
  validation: { isValidation: true, blamesChallenge: true, blamesOrder: true },
  certificate: { isValidation: true, blamesOrder: true },
} as const satisfies Record<AcmeErrorCode, Consequence>

/** A progress update that clears all order fields. */
export const NO_ORDER = {
  orderUrl: undefined,
  orderKey: undefined,
  orderAccount: undefined,
  orderedMs: undefined,
  orderFailures: undefined,
} as const satisfies Partial<Progress>

type Failing = NameStatus & { readonly progress: Progress }

/**
 * Returns the progress update after a failed attempt. `nextType` is the next challenge type to try.
 */
export function afterFailure(
  status: Failing,
  { error, nextType, nowMs }: { error: unknown; nextType: string; nowMs: number },
): Partial<Progress> & { failures: number; error: string; retryMs: number } {
  const { failures, failedValidations = 0 } = status.progress
  const problem = error instanceof AcmeError ? error : undefined
  const { isValidation = false, blamesChallenge, blamesOrder = false } = consequenceOf(problem)
  const { isRateLimit = false, retryAfterMs = 0 } = problem ?? {}
  const ownMs = retryDelayMs(status, { isValidation, nowMs })
  // An outage may end sooner than its Retry-After says, so cap that at an hour. A rate limit will
  // not.
  const askedMs = Math.min(retryAfterMs, isRateLimit ? WEEK_MS : HOUR_MS)
  return {
    ...orderAfterFailure(status, blamesOrder, nowMs),
    failures: failures + 1,
    error: describeError(error).slice(0, ERROR_CHARACTERS_MAX),
    retryMs: Math.ceil(nowMs + Math.max(ownMs, askedMs)),
    isLimited: (isRateLimit && askedMs >= ownMs) || undefined,
    ...(isValidation && { failedValidations: failedValidations + 1 }),
    ...(blamesChallenge && { challenge: nextType }),
  }
}

function consequenceOf(problem: AcmeError | undefined): Consequence {
  if (problem === undefined) return {}
  // No HTTP status means that the CA did not reject a request, but marked the order as invalid.
  if (problem.code === 'refused' && problem.status === undefined) return CONSEQUENCES.validation
  return isPermanent(problem) ? { blamesOrder: true } : CONSEQUENCES[problem.code]
}

/**
 * Decides whether to keep a failing order. Only the CA knows whether an order is finalized, because
 * the response to the finalize request may have been lost. So the order is marked rather than
 * dropped: the next attempt fetches its status and keeps it if it is finalized. Only an old order
 * is dropped without that check. Otherwise an order that is stuck in `processing`, or cannot be
 * fetched or downloaded, would block its name forever.
 */
function orderAfterFailure(
  { progress, certificate, isRenewal }: Failing,
  isAtFault: boolean,
  nowMs: number,
): Partial<Progress> {
  const { orderUrl, orderedMs = nowMs, orderFailures: before = 0 } = progress
  if (orderUrl === undefined) return NO_ORDER
  const orderFailures = Math.max(before + 1, isAtFault ? ORDER_FAILURES_MAX : 0)
  // For a renewal, leave half of the certificate's remaining validity for further orders.
  const leftMs = certificate && isRenewal ? certificate.notAfterMs - orderedMs : Infinity
  const isOld = nowMs - orderedMs >= Math.min(FINALIZED_KEPT_MS, leftMs / 2)
  return isOld && before >= ORDER_FAILURES_MAX ? NO_ORDER : { orderedMs, orderFailures }
}

/** Returns the progress update after a failed ARI request (RFC 9773 §4.3.3). */
export function afterFailedAsk(
  { askFailures = 0 }: Progress,
  error: unknown,
  nowMs: number,
): Partial<Progress> {
  const isTemporary =
    error instanceof AcmeError && (error.code === 'network' || (error.status ?? 0) >= 500)
  if (!isTemporary || askFailures >= ASK_RETRY.count) return { askMs: nowMs + ASK_AGAIN_MS }
  const waitMs = Math.max(growingMs(askFailures, ASK_RETRY), error.retryAfterMs)
  return { askMs: nowMs + Math.min(waitMs, ASK_AGAIN_MS), askFailures: askFailures + 1 }
}
