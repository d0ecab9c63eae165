// When a name is ordered next. No clock and no I/O: all times are milliseconds since 1970.

import { growingMs } from '../../../../std/backoff.ts'
import { DAY_MS } from '../../../../std/duration.ts'
import type { Progress, StoredCertificate } from '../records.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 3_600_000
export const WEEK_MS = 168 * HOUR_MS

/** The delays after failures: 5 s, 15 s, 45 s, … So 7 attempts in the first hour, then hourly. */
const RETRY = { minMs: 5_000, factor: 3, maxMs: HOUR_MS } as const

/**
 * The delays after failed validations; a day follows all further ones. Let's Encrypt allows a name
 * 5 in an hour and forgives one every 12 minutes. It pauses a name after 1,152 in a row, and
 * forgives one a day. The first delays are short, so that each type of challenge soon has its turn,
 * and at all times they leave one validation for an operator who asks for an attempt.
 */
const VALIDATION_DELAYS_MS = [
  5_000,
  15_000,
  ...[2, 15, 45].map((minutes) => minutes * MINUTE_MS),
  ...[1, 1, 1, 1, 2, 2, 4, 4, 8, 12].map((hours) => hours * HOUR_MS),
]

/**
 * No certificate is renewed before it has this age, or a third of the time that it had left when it
 * arrived, unless the authority's window ends before that.
 */
const AGE_MIN_MS = 6 * HOUR_MS

/**
 * The least age in that case, by the number of such renewals in a row; then AGE_MIN_MS. A revoked
 * certificate is replaced at once, but an authority that always says "now" causes no loop.
 */
const URGENT_AGES_MS = [0, 10 * MINUTE_MS, HOUR_MS]

/** Let's Encrypt wants a certificate with a shorter lifetime renewed after half of it. */
const SHORT_LIFETIME_MS = 10 * DAY_MS

/** More than the five certificates that Let's Encrypt gives a name in a week. */
const ISSUES_KEPT = 10

type Validity = Pick<StoredCertificate, 'directory' | 'notBeforeMs' | 'notAfterMs' | 'receivedMs'>

/** What the records say about a name, from the view of the configured authority. */
export interface NameStatus<Certificate extends Validity = StoredCertificate> {
  /** The certificate in use. Another authority may have issued it. */
  readonly certificate: Certificate | undefined
  /** Whether the configured authority has issued it, so that the next order is a renewal. */
  readonly isRenewal: boolean
  /** Undefined until a job has saved progress with the configured authority. */
  readonly progress: Progress | undefined
  /** An operator's request for a new order that has not begun yet. */
  readonly requestId?: string | undefined
  /** When an operator has revoked the certificate in use. */
  readonly revokedMs?: number | undefined
}

export function statusOf<Certificate extends Validity>(
  directory: string,
  certificate: Certificate | undefined,
  saved: Progress | undefined,
): NameStatus<Certificate> {
  const isRenewal = certificate?.directory === directory
  if (saved?.directory !== directory) return { certificate, isRenewal, progress: undefined }
  // If a node dies after it has written the certificate, the saved progress still describes the
  // order that produced it. That order must not be resumed.
  const isDone = isRenewal && saved.replacesMs !== certificate.notAfterMs
  return {
    certificate,
    isRenewal,
    progress: isDone ? progressAfterIssue(saved, certificate) : saved,
  }
}

/** The progress of a name that has just got `certificate`. */
export function progressAfterIssue(progress: Progress, { notAfterMs }: Validity): Progress {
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
 * When the next order is due; 0 for at once. A renewal is due when the authority has advised it, or
 * else after two thirds of the lifetime, within `earliestRenewalMs` and `latestRenewalMs`.
 */
export function dueMs(status: NameStatus<Validity>): number {
  const { certificate, isRenewal, progress, requestId, revokedMs } = status
  if (requestId !== undefined) return 0
  if (progress?.retryMs !== undefined) return progress.retryMs
  if (revokedMs !== undefined) return 0
  if (certificate === undefined || !isRenewal || progress?.orderUrl !== undefined) return 0
  const { notBeforeMs, notAfterMs } = certificate
  const lifetimeMs = notAfterMs - notBeforeMs
  const leftMs = lifetimeMs / (lifetimeMs < SHORT_LIFETIME_MS ? 2 : 3)
  const advisedMs = progress?.renewMs ?? notAfterMs - leftMs
  const earliestMs = earliestRenewalMs(certificate, progress)
  return Math.round(Math.max(earliestMs, Math.min(advisedMs, latestRenewalMs(certificate))))
}

function earliestRenewalMs(certificate: Validity, progress: Progress | undefined): number {
  const { notBeforeMs, notAfterMs, receivedMs = notBeforeMs } = certificate
  const { urgentMs = Infinity, urgentRenewals = 0 } = progress ?? {}
  const usualMs = receivedMs + Math.min(AGE_MIN_MS, (notAfterMs - receivedMs) / 3)
  const soonestMs = receivedMs + (URGENT_AGES_MS[urgentRenewals] ?? AGE_MIN_MS)
  return Math.min(usualMs, Math.max(urgentMs, soonestMs))
}

/** When the certificate and those before it arrived, as far as that is within the last 7 days. */
export function issuesOfWeek(certificate: StoredCertificate | undefined, nowMs: number): number[] {
  const times = [certificate?.receivedMs, ...(certificate?.earlierMs ?? [])]
  const recent = times.filter((ms): ms is number => typeof ms === 'number' && ms > nowMs - WEEK_MS)
  return recent.slice(0, ISSUES_KEPT)
}

/** Whether the name waits after a failure, and not because the authority has asked for it. */
export function waitsByItself({ progress }: NameStatus<Validity>): boolean {
  return progress !== undefined && progress.failures > 0 && progress.isLimited !== true
}

/** Whether the name waits after an attempt with other settings, which may be why it failed. */
export function hasFailedOtherwise(status: NameStatus<Validity>, settings: string): boolean {
  return waitsByItself(status) && status.progress?.settings !== settings
}

/** The latest time to begin a renewal. It leaves a sixth of the lifetime for failed attempts. */
export function latestRenewalMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 6
}

/**
 * The delay after a failure that `progress` does not count yet. A renewal waits at most a twentieth
 * of the certificate's lifetime (but 1 s or more), so that a short-lived certificate gets several
 * attempts, and at most a quarter of the time until its expiry, or since (but an hour or more).
 */
export function retryDelayMs(
  { certificate, isRenewal, progress }: NameStatus<Validity>,
  { isValidation, nowMs }: { readonly isValidation: boolean; readonly nowMs: number },
): number {
  const delayMs = isValidation
    ? (VALIDATION_DELAYS_MS[progress?.failedValidations ?? 0] ?? DAY_MS)
    : growingMs(progress?.failures ?? 0, RETRY)
  const renewed = isRenewal ? certificate : undefined
  // The record of a certificate ends with it, and the progress remembers when.
  const expiryMs = renewed?.notAfterMs ?? (progress?.replacesMs || Infinity)
  const lifetimeMs = renewed ? renewed.notAfterMs - renewed.notBeforeMs : Infinity
  const nearExpiryMs = Math.max(HOUR_MS, Math.abs(expiryMs - nowMs) / 4)
  return Math.min(delayMs, Math.max(1_000, lifetimeMs / 20), nearExpiryMs)
}
