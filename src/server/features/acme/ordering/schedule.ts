// When a name is ordered next. No clock and no I/O: all times are milliseconds since 1970.

import { growingMs } from '../../../../std/backoff.ts'
import type { Progress, StoredCertificate } from '../records.ts'

const HOUR_MS = 3_600_000
export const WEEK_MS = 168 * HOUR_MS

/** 5 s, 15 s, 45 s, …: 7 attempts in the first hour, then one in each. */
const RETRY = { minMs: 5_000, factor: 3, maxMs: HOUR_MS } as const

/** Whatever the authority advises, a certificate is kept so long, or a third of its time. */
const KEPT_MS = 6 * HOUR_MS

type Validity = Pick<StoredCertificate, 'directory' | 'notBeforeMs' | 'notAfterMs' | 'receivedMs'>

/** What the records say of a name, as far as it holds for the directory in use. */
export interface Standing<Certificate extends Validity = StoredCertificate> {
  /** The certificate that serves, of whichever authority. */
  readonly certificate: Certificate | undefined
  /** Whether the authority in use has issued it. */
  readonly isRenewal: boolean
  /** Undefined until the name has a place in the weekly budget. */
  readonly progress: Progress | undefined
}

export function standingOf<Certificate extends Validity>(
  directory: string,
  certificate: Certificate | undefined,
  saved: Progress | undefined,
): Standing<Certificate> {
  const isRenewal = certificate?.directory === directory
  if (saved?.directory !== directory) return { certificate, isRenewal, progress: undefined }
  // A node that dies behind the write of a certificate leaves the progress of its order.
  const isDone = isRenewal && saved.replacesMs !== certificate.notAfterMs
  return { certificate, isRenewal, progress: isDone ? settled(saved, certificate) : saved }
}

/** The progress of a name that has just got `certificate`. */
export function settled(progress: Progress, { notAfterMs }: Validity): Progress {
  const { directory, admittedMs, tenantId, challenge } = progress
  return { directory, admittedMs, tenantId, challenge, replacesMs: notAfterMs, failures: 0 }
}

/** When the next order is due; 0 for at once. */
export function dueMs({ certificate, isRenewal, progress }: Standing<Validity>): number {
  if (progress?.retryMs !== undefined) return progress.retryMs
  if (certificate === undefined || !isRenewal || progress?.orderUrl !== undefined) return 0
  const { notBeforeMs, notAfterMs, receivedMs = notBeforeMs } = certificate
  const lifetimeMs = notAfterMs - notBeforeMs
  const advisedMs = progress?.renewMs ?? notAfterMs - lifetimeMs / 3
  const earliestMs = receivedMs + Math.min(KEPT_MS, (notAfterMs - receivedMs) / 3)
  return Math.round(Math.max(earliestMs, Math.min(advisedMs, latestRenewalMs(certificate))))
}

/** A sixth of the lifetime is left for attempts that fail. */
export function latestRenewalMs({ notBeforeMs, notAfterMs }: Validity): number {
  return notAfterMs - (notAfterMs - notBeforeMs) / 6
}

/** The pause behind a failure. A certificate with a short life gets its attempts sooner. */
export function pauseMs({ certificate, isRenewal, progress }: Standing<Validity>): number {
  const lifetimeMs = certificate && isRenewal ? certificate.notAfterMs - certificate.notBeforeMs : 0
  const maxMs = lifetimeMs > 0 ? Math.max(1_000, lifetimeMs / 20) : Infinity
  return Math.min(maxMs, growingMs(progress?.failures ?? 0, RETRY))
}
