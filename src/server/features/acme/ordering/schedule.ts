// Computes when the next certificate order for a host name is due. Pure functions: no clock and no
// I/O. All times are Unix time in ms.

import { exponentialDelayMs } from '#std/backoff.ts'
import { DAY_MS } from '#std/duration.ts'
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
 * The retry delays after consecutive failed validations. Once the list is exhausted, the delay is
 * one day.
 *
 * Let's Encrypt allows 5 failures per host name per hour, and after that one every 12 minutes. It
 * also suspends issuance for a host name after 1,152 consecutive failures; that allowance recovers
 * by one per day. The first delays are short so that every challenge type is tried soon. The
 * schedule always leaves room for one more retry, by an operator or after a DNS change.
 */
const VALIDATION_DELAYS_MS = [
  5_000,
  15_000,
  ...[2, 15, 45].map((minutes) => minutes * MINUTE_MS),
  ...[1, 1, 1, 1, 2, 2, 4, 4, 8, 12].map((hours) => hours * HOUR_MS),
]

/**
 * The minimum age of a certificate before it is renewed. Capped at a third of the validity that was
 * left when Piko received the certificate. The CA can override this minimum by suggesting an
 * earlier renewal window.
 */
const RENEWAL_AGE_MIN_MS = 6 * HOUR_MS

/**
 * The minimum certificate age before an early renewal requested by the CA, indexed by the number of
 * consecutive early renewals. Beyond the end of the list, RENEWAL_AGE_MIN_MS applies. A revoked
 * certificate is replaced immediately, but a CA that always requests immediate renewal cannot cause
 * a renewal loop.
 */
const EARLY_RENEWAL_AGES_MS = [0, 10 * MINUTE_MS, HOUR_MS]

/**
 * A certificate whose lifetime is below this threshold is renewed halfway through its lifetime, as
 * Let's Encrypt recommends.
 */
const SHORT_LIFETIME_MS = 10 * DAY_MS

/**
 * How many issuance times to keep per host name. Exceeds Let's Encrypt's limit of five certificates
 * per week.
 */
const ISSUANCE_HISTORY_MAX = 10

type Validity = Pick<StoredCertificate, 'directory' | 'notBeforeMs' | 'notAfterMs' | 'receivedMs'>

/** The certificate and order status of a host name, with respect to the currently configured CA. */
export interface HostCertificateStatus<Certificate extends Validity = StoredCertificate> {
  /** The certificate in use. It may have been issued by a different CA. */
  readonly certificate: Certificate | undefined
  /** Whether the configured CA issued the certificate, which makes the next order a renewal. */
  readonly isRenewal: boolean
  /** The stored order state. Undefined until an order has been started with the configured CA. */
  readonly progress: OrderProgress | undefined
  /** The ID of an operator's request for a new order, if that order has not started yet. */
  readonly requestId?: string | undefined
  /** When an operator revoked the certificate in use. */
  readonly revokedMs?: number | undefined
}

export function computeStatus<Certificate extends Validity>(
  directory: string,
  certificate: Certificate | undefined,
  savedProgress: OrderProgress | undefined,
): HostCertificateStatus<Certificate> {
  const isRenewal = certificate?.directory === directory
  if (savedProgress?.directory !== directory) return { certificate, isRenewal, progress: undefined }
  // If a node crashed right after storing the certificate, the saved state still describes the
  // completed order. That order must not be resumed.
  const isSavedOrderComplete = isRenewal && savedProgress.replacesMs !== certificate.notAfterMs
  return {
    certificate,
    isRenewal,
    progress: isSavedOrderComplete
      ? resetProgressAfterIssuance(savedProgress, certificate)
      : savedProgress,
  }
}

/**
 * Returns the order state to store after a certificate has been issued, with the order and failure
 * fields reset.
 */
export function resetProgressAfterIssuance(
  progress: OrderProgress,
  { notAfterMs }: Validity,
): OrderProgress {
  const {
    directory,
    admittedMs,
    tenantId,
    challenge: challengeType,
    urgentMs,
    urgentRenewals = 0,
  } = progress
  return {
    directory,
    admittedMs,
    tenantId,
    ...(progress.account !== undefined && { account: progress.account }),
    challenge: challengeType,
    replacesMs: notAfterMs,
    failures: 0,
    ...(urgentMs !== undefined && { urgentRenewals: urgentRenewals + 1 }),
  }
}

/**
 * Returns when the next order is due, or 0 if it is due now. A renewal is due at the time suggested
 * by the CA, or else after two thirds of the certificate's lifetime. That time is clamped between
 * the earliest and the latest allowed renewal time.
 */
export function getOrderDueAtMs(status: HostCertificateStatus<Validity>): number {
  const { certificate, isRenewal, progress, requestId, revokedMs } = status
  if (requestId !== undefined) return 0
  if (progress?.retryMs !== undefined) return progress.retryMs
  if (revokedMs !== undefined) return 0
  if (certificate === undefined || !isRenewal || progress?.orderUrl !== undefined) return 0
  const { notBeforeMs, notAfterMs } = certificate
  const lifetimeMs = notAfterMs - notBeforeMs
  const renewBeforeMs = lifetimeMs / (lifetimeMs < SHORT_LIFETIME_MS ? 2 : 3)
  const suggestedRenewalMs = progress?.renewMs ?? notAfterMs - renewBeforeMs
  const earliestMs = getEarliestRenewalAtMs(certificate, progress)
  return Math.round(
    Math.max(earliestMs, Math.min(suggestedRenewalMs, getRenewalDeadlineMs(certificate))),
  )
}

function getEarliestRenewalAtMs(
  certificate: Validity,
  progress: OrderProgress | undefined,
): number {
  const { notBeforeMs, notAfterMs, receivedMs: receivedAtMs = notBeforeMs } = certificate
  const { urgentMs = Infinity, urgentRenewals = 0 } = progress ?? {}
  const defaultMs = receivedAtMs + Math.min(RENEWAL_AGE_MIN_MS, (notAfterMs - receivedAtMs) / 3)
  const minRenewalAtMs =
    receivedAtMs + (EARLY_RENEWAL_AGES_MS[urgentRenewals] ?? RENEWAL_AGE_MIN_MS)
  return Math.min(defaultMs, Math.max(urgentMs, minRenewalAtMs))
}

/**
 * Returns the issuance times of the certificate and its predecessors that fall within the last 7
 * days.
 */
export function getRecentIssuanceTimes(
  certificate: StoredCertificate | undefined,
  nowMs: number,
): number[] {
  const issuanceTimes = [certificate?.receivedMs, ...(certificate?.earlierMs ?? [])]
  const recentTimes = issuanceTimes.filter(
    (ms): ms is number => typeof ms === 'number' && ms > nowMs - WEEK_MS,
  )
  return recentTimes.slice(0, ISSUANCE_HISTORY_MAX)
}

/**
 * Whether the order is in Piko's retry backoff after a failure. False while it is waiting for a CA
 * rate limit to reset.
 */
export function isBackingOff({ progress }: HostCertificateStatus<Validity>): boolean {
  return progress !== undefined && progress.failures > 0 && progress.isLimited !== true
}

/**
 * Whether the order is in retry backoff and the settings have changed since the failure. The new
 * settings may have fixed the cause.
 */
export function hasSettingsChangedSinceFailure(
  status: HostCertificateStatus<Validity>,
  settings: string,
): boolean {
  return isBackingOff(status) && status.progress?.settings !== settings
}

/** Returns the latest time to start a renewal, leaving a sixth of the lifetime for retries. */
export function getRenewalDeadlineMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 6
}

/**
 * Returns the retry delay after a new failure, which `progress` does not include yet. For a
 * renewal, the delay is capped at:
 *
 * - 1/20 of the certificate's lifetime (at least 1 s), so that a short-lived certificate gets
 *   several attempts.
 * - 1/4 of the time until or since the certificate's expiry (at least 1 h).
 */
export function getRetryDelayMs(
  { certificate, isRenewal, progress }: HostCertificateStatus<Validity>,
  { isValidationFailure, nowMs }: { readonly isValidationFailure: boolean; readonly nowMs: number },
): number {
  const delayMs = isValidationFailure
    ? (VALIDATION_DELAYS_MS[progress?.failedValidations ?? 0] ?? DAY_MS)
    : exponentialDelayMs(progress?.failures ?? 0, RETRY_BACKOFF)
  const currentCertificate = isRenewal ? certificate : undefined
  // After expiry the certificate record is gone, so fall back to the expiry time in the order
  // state.
  const expiryMs = currentCertificate?.notAfterMs ?? (progress?.replacesMs || Infinity)
  const lifetimeMs = currentCertificate
    ? currentCertificate.notAfterMs - currentCertificate.notBeforeMs
    : Infinity
  const expiryCapMs = Math.max(HOUR_MS, Math.abs(expiryMs - nowMs) / 4)
  return Math.min(delayMs, Math.max(1_000, lifetimeMs / 20), expiryCapMs)
}
