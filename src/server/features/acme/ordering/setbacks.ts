// What a failure changes in the progress of a name. No clock and no I/O.

import { growingMs } from '../../../../std/backoff.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import { describeError } from '../../../../std/errors.ts'
import { AcmeError, isPermanent, type AcmeErrorCode } from '../protocol/acme-error.ts'
import type { Progress } from '../records.ts'
import { retryDelayMs, WEEK_MS, type NameStatus } from './schedule.ts'

const HOUR_MS = 3_600_000
const ERROR_CHARACTERS_MAX = 1_000

/** An order that has failed this often is resumed only if the authority says it is finalized. */
export const ORDER_FAILURES_MAX = 3
/** A finalized order may have a certificate, so it is kept this long however often it fails. */
const FINALIZED_KEPT_MS = DAY_MS

/** When to ask again if the authority gave no renewal information (RFC 9773 §4.3.3). */
export const ASK_AGAIN_MS = DAY_MS / 4
/** After a temporary error the question is repeated sooner, this often. */
const ASK_RETRY = { minMs: 60_000, factor: 3, count: 4 } as const

interface Consequence {
  /** The authority counts it against a limit: a failed validation, or a certificate in vain. */
  readonly isValidation?: true
  /** Another type of challenge may succeed. */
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

/** The members of a progress without an order. */
export const NO_ORDER = {
  orderUrl: undefined,
  orderKey: undefined,
  orderAccount: undefined,
  orderedMs: undefined,
  orderFailures: undefined,
} as const satisfies Partial<Progress>

type Failing = NameStatus & { readonly progress: Progress }

/** The change after a failed attempt. `nextType` is the type of challenge after the present one. */
export function afterFailure(
  status: Failing,
  { error, nextType, nowMs }: { error: unknown; nextType: string; nowMs: number },
): Partial<Progress> & { failures: number; error: string; retryMs: number } {
  const { failures, failedValidations = 0 } = status.progress
  const problem = error instanceof AcmeError ? error : undefined
  const { isValidation = false, blamesChallenge, blamesOrder = false } = consequenceOf(problem)
  const { isRateLimit = false, retryAfterMs = 0 } = problem ?? {}
  const ownMs = retryDelayMs(status, { isValidation, nowMs })
  // An outage may end before the time that its error page names. A rate limit does not.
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
  // Without an HTTP status, the authority has not refused a request, but made the order invalid.
  if (problem.code === 'refused' && problem.status === undefined) return CONSEQUENCES.validation
  return isPermanent(problem) ? { blamesOrder: true } : CONSEQUENCES[problem.code]
}

/**
 * Only the authority knows whether an order is finalized, since the response to that request may
 * have been lost. So a failing order is not dropped here, but marked: the next attempt reads its
 * state, and keeps it if it is finalized. Only an old order is dropped unread. Otherwise one that
 * stays `processing`, or cannot be read or downloaded, would block its name for ever.
 */
function orderAfterFailure(
  { progress, certificate, isRenewal }: Failing,
  isAtFault: boolean,
  nowMs: number,
): Partial<Progress> {
  const { orderUrl, orderedMs = nowMs, orderFailures: before = 0 } = progress
  if (orderUrl === undefined) return NO_ORDER
  const orderFailures = Math.max(before + 1, isAtFault ? ORDER_FAILURES_MAX : 0)
  // A renewal leaves half of the certificate's remaining time to further orders.
  const leftMs = certificate && isRenewal ? certificate.notAfterMs - orderedMs : Infinity
  const isOld = nowMs - orderedMs >= Math.min(FINALIZED_KEPT_MS, leftMs / 2)
  return isOld && before >= ORDER_FAILURES_MAX ? NO_ORDER : { orderedMs, orderFailures }
}

/** The change after a failed request for renewal information (RFC 9773 §4.3.3). */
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
