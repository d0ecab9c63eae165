// When a name is ordered next. No clock and no I/O: all times are milliseconds since 1970.

import { growingMs } from '../../../../std/backoff.ts'
import type { Progress, StoredCertificate } from '../records.ts'

const HOUR_MS = 3_600_000
export const WEEK_MS = 168 * HOUR_MS

/** The delays after failures: 5 s, 15 s, 45 s, … So 7 attempts in the first hour, then hourly. */
const RETRY = { minMs: 5_000, factor: 3, maxMs: HOUR_MS } as const

/**
 * No certificate is renewed before it has this age, or a third of the time that it had left when it
 * arrived. So an authority that always asks for a renewal cannot cause a loop of orders.
 */
const AGE_MIN_MS = 6 * HOUR_MS

type Validity = Pick<StoredCertificate, 'directory' | 'notBeforeMs' | 'notAfterMs' | 'receivedMs'>

/** What the records say about a name, from the view of the configured authority. */
export interface NameStatus<Certificate extends Validity = StoredCertificate> {
  /** The certificate in use. Another authority may have issued it. */
  readonly certificate: Certificate | undefined
  /** Whether the configured authority has issued it, so that the next order is a renewal. */
  readonly isRenewal: boolean
  /** Undefined until a job has saved progress with the configured authority. */
  readonly progress: Progress | undefined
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
  const { directory, admittedMs, tenantId, challenge } = progress
  return { directory, admittedMs, tenantId, challenge, replacesMs: notAfterMs, failures: 0 }
}

/**
 * When the next order is due; 0 for at once. A renewal is due when the authority has advised it, or
 * else after two thirds of the lifetime, within the bounds of AGE_MIN_MS and `latestRenewalMs`.
 */
export function dueMs({ certificate, isRenewal, progress }: NameStatus<Validity>): number {
  if (progress?.retryMs !== undefined) return progress.retryMs
  if (certificate === undefined || !isRenewal || progress?.orderUrl !== undefined) return 0
  const { notBeforeMs, notAfterMs, receivedMs = notBeforeMs } = certificate
  const lifetimeMs = notAfterMs - notBeforeMs
  const advisedMs = progress?.renewMs ?? notAfterMs - lifetimeMs / 3
  const earliestMs = receivedMs + Math.min(AGE_MIN_MS, (notAfterMs - receivedMs) / 3)
  return Math.round(Math.max(earliestMs, Math.min(advisedMs, latestRenewalMs(certificate))))
}

/** The latest time to begin a renewal. It leaves a sixth of the lifetime for failed attempts. */
export function latestRenewalMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 6
}

/**
 * The delay after a failure. A renewal waits at most a twentieth of the certificate's lifetime (but
 * 1 s or more), so that a short-lived certificate gets several attempts before it expires.
 */
export function retryDelayMs({ certificate, isRenewal, progress }: NameStatus<Validity>): number {
  const lifetimeMs = certificate && isRenewal ? certificate.notAfterMs - certificate.notBeforeMs : 0
  const maxMs = lifetimeMs > 0 ? Math.max(1_000, lifetimeMs / 20) : Infinity
  return Math.min(maxMs, growingMs(progress?.failures ?? 0, RETRY))
}
