// Computes when a name's next order is due. No clock and no I/O; all times are Unix time in ms.

import { exponentialDelayMs } from '../../../../std/backoff.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import type { OrderProgress, StoredCertificate } from '../records.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
export const WEEK_MS = 168 * HOUR_MS

/**
 * Exponential backoff after failures: 5 s, 15 s, 45 s, … That is 7 attempts in the first hour, then
 * one per hour.
 */
const RETRY_BACKOFF = { minMs: 5_000, factor: 3, maxMs: HOUR_MS } as const

/**
 * The backoff schedule after failed validations; any further ones wait a day. Let's Encrypt allows
 * 5 failures per name per hour, refilling one every 12 minutes. It pauses a name after 1,152
 * consecutive failures, refilling one per day. The first delays are short so that every challenge
 * type is tried soon, and the schedule always leaves one validation spare for an operator's manual
 * retry.
 */
const VALIDATION_DELAYS_MS = [
  5_000,
  15_000,
  ...[2, 15, 45].map((minutes) => minutes * MINUTE_MS),
  ...[1, 1, 1, 1, 2, 2, 4, 4, 8, 12].map((hours) => hours * HOUR_MS),
]

/**
 * The minimum certificate age before renewal, capped at a third of the validity that remained when
 * it was received. An earlier renewal window from the CA overrides it.
 */
const AGE_MIN_MS = 6 * HOUR_MS

/**
 * The minimum age when the CA asks for an early renewal, indexed by the number of consecutive early
 * renewals; after that, AGE_MIN_MS applies. A revoked certificate is thus replaced immediately, but
 * a CA that always says "now" cannot cause a renewal loop.
 */
const URGENT_AGES_MS = [0, 10 * MINUTE_MS, HOUR_MS]

/** Let's Encrypt recommends renewing certificates with a shorter lifetime at the halfway point. */
const SHORT_LIFETIME_MS = 10 * DAY_MS

/**
 * How many issuance times to remember. More than Let's Encrypt's limit of five per name per week.
 */
const ISSUANCE_HISTORY_MAX = 10

type Validity = Pick<StoredCertificate, 'directory' | 'notBeforeMs' | 'notAfterMs' | 'receivedMs'>

/** A name's status according to the records, relative to the currently configured CA. */
export interface NameStatus<Certificate extends Validity = StoredCertificate> {
  /** The certificate in use. It may have been issued by a different CA. */
  readonly certificate: Certificate | undefined
  /** Whether the configured CA issued the certificate, which makes the next order a renewal. */
  readonly isRenewal: boolean
  /** Undefined until a job has saved progress for the configured CA. */
  readonly progress: OrderProgress | undefined
  /** The ID of an operator's request for a new order, if that order has not started yet. */
  readonly requestId?: string | undefined
  /** When an operator revoked the certificate in use. */
  readonly revokedMs?: number | undefined
}

export function computeStatus<Certificate extends Validity>(
  directory: string,
  certificate: Certificate | undefined,
  saved: OrderProgress | undefined,
): NameStatus<Certificate> {
  const isRenewal = certificate?.directory === directory
  if (saved?.directory !== directory) return { certificate, isRenewal, progress: undefined }
  // If a node crashes right after writing the certificate, the saved progress still describes the
  // order that produced it. That order must not be resumed.
  const isDone = isRenewal && saved.replacesMs !== certificate.notAfterMs
  return {
    certificate,
    isRenewal,
    progress: isDone ? progressAfterIssue(saved, certificate) : saved,
  }
}

/** Returns the reset progress for a name that has just been issued a certificate. */
export function progressAfterIssue(
  progress: OrderProgress,
  { notAfterMs }: Validity,
): OrderProgress {
  const { directory, admittedMs, tenantId, challenge, urgentMs, urgentRenewals = 0 } = progress
  return {
    directory,
    admittedMs,
    tenantId,
    challenge,
    replacesMs: notAfterMs,
    failures: 0,
    ...(urgentMs !== undefined && { urgentRenewals: urgentRenewals + 1 }),
  }
}

/**
 * Returns when the next order is due, or 0 for immediately. A renewal is due at the time suggested
 * by the CA, or else after two thirds of the lifetime, clamped between `earliestRenewalMs` and
 * `latestRenewalMs`.
 */
export function getOrderDueMs(status: NameStatus<Validity>): number {
  const { certificate, isRenewal, progress, requestId, revokedMs } = status
  if (requestId !== undefined) return 0
  if (progress?.retryMs !== undefined) return progress.retryMs
  if (revokedMs !== undefined) return 0
  if (certificate === undefined || !isRenewal || progress?.orderUrl !== undefined) return 0
  const { notBeforeMs, notAfterMs } = certificate
  const lifetimeMs = notAfterMs - notBeforeMs
  const renewBeforeMs = lifetimeMs / (lifetimeMs < SHORT_LIFETIME_MS ? 2 : 3)
  const suggestedMs = progress?.renewMs ?? notAfterMs - renewBeforeMs
  const earliestMs = earliestRenewalMs(certificate, progress)
  return Math.round(Math.max(earliestMs, Math.min(suggestedMs, latestRenewalMs(certificate))))
}

function earliestRenewalMs(certificate: Validity, progress: OrderProgress | undefined): number {
  const { notBeforeMs, notAfterMs, receivedMs = notBeforeMs } = certificate
  const { urgentMs = Infinity, urgentRenewals = 0 } = progress ?? {}
  const defaultMs = receivedMs + Math.min(AGE_MIN_MS, (notAfterMs - receivedMs) / 3)
  const soonestMs = receivedMs + (URGENT_AGES_MS[urgentRenewals] ?? AGE_MIN_MS)
  return Math.min(defaultMs, Math.max(urgentMs, soonestMs))
}

/** Returns when the certificate and its predecessors were received, limited to the last 7 days. */
export function getRecentIssuanceTimes(
  certificate: StoredCertificate | undefined,
  nowMs: number,
): number[] {
  const times = [certificate?.receivedMs, ...(certificate?.earlierMs ?? [])]
  const recent = times.filter((ms): ms is number => typeof ms === 'number' && ms > nowMs - WEEK_MS)
  return recent.slice(0, ISSUANCE_HISTORY_MAX)
}

/** Whether the name is in Piko's own failure backoff, as opposed to waiting out a CA rate limit. */
export function isBackingOff({ progress }: NameStatus<Validity>): boolean {
  return progress !== undefined && progress.failures > 0 && progress.isLimited !== true
}

/**
 * Whether the name is backing off after an attempt with different settings, which may have caused
 * the failure.
 */
export function hasFailedWithOtherSettings(
  status: NameStatus<Validity>,
  settings: string,
): boolean {
  return isBackingOff(status) && status.progress?.settings !== settings
}

/** Returns the latest time to start a renewal, leaving a sixth of the lifetime for retries. */
export function latestRenewalMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 6
}

/**
 * Returns the backoff after a failure that `progress` does not count yet. For a renewal it has two
 * caps: a twentieth of the certificate's lifetime (at least 1 s), so that a short-lived certificate
 * gets several attempts, and a quarter of the time until or since its expiry (at least 1 h).
 */
export function retryDelayMs(
  { certificate, isRenewal, progress }: NameStatus<Validity>,
  { isValidation, nowMs }: { readonly isValidation: boolean; readonly nowMs: number },
): number {
  const delayMs = isValidation
    ? (VALIDATION_DELAYS_MS[progress?.failedValidations ?? 0] ?? DAY_MS)
    : exponentialDelayMs(progress?.failures ?? 0, RETRY_BACKOFF)
  const renewed = isRenewal ? certificate : undefined
  // A certificate record expires with the certificate, but the progress keeps the expiry time.
  const expiryMs = renewed?.notAfterMs ?? (progress?.replacesMs || Infinity)
  const lifetimeMs = renewed ? renewed.notAfterMs - renewed.notBeforeMs : Infinity
  const nearExpiryMs = Math.max(HOUR_MS, Math.abs(expiryMs - nowMs) / 4)
  return Math.min(delayMs, Math.max(1_000, lifetimeMs / 20), nearExpiryMs)
}
