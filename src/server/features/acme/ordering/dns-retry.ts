// Decides how DNS changes affect the retries of a failed validation. Pure functions: no clock and
// no I/O. All state is in the order's record, so the limits hold across nodes and restarts.

import type { DnsObservation } from '../dns/dns-snapshot.ts'
import type { OrderProgress } from '../records.ts'
import { isBackingOff, type HostCertificateStatus } from './schedule.ts'

const MINUTE_MS = 60_000

/** A token bucket. Its whole state is the time at which it is full again. */
interface Bucket {
  readonly size: number
  readonly refillMs: number
}

/** Mirrors Let's Encrypt's hourly limit on failed validations of one name. */
const VALIDATIONS: Bucket = { size: 5, refillMs: 12 * MINUTE_MS }
/** Limits how often a name whose addresses keep changing is retried. */
const DNS_CHANGES: Bucket = { size: 4, refillMs: 120 * MINUTE_MS }
/** DNS is ignored after this many failed validations. Let's Encrypt pauses a name at 1,152. */
const FAILED_VALIDATIONS_MAX = 500
/** The first attempts follow within seconds of each other, one for each challenge type. */
const QUICK_ATTEMPTS = 3
const ANSWERS_MAX = 64

/**
 * The delay between a DNS change and the retry. The CA may see the change later than Piko does, so
 * the last attempt that the hourly limit allows waits longer.
 */
const PROPAGATION_DELAY = { defaultMs: 5_000, lastAttemptMs: 90_000 } as const
/** For how long after a DNS change retries may use up the hourly limit. */
const PROPAGATION_WINDOW_MS = 5 * MINUTE_MS

export function shouldWatchDns(status: HostCertificateStatus): boolean {
  const count = status.progress?.failedValidations ?? 0
  return isBackingOff(status) && count > 0 && count < FAILED_VALIDATIONS_MAX
}

/**
 * Returns the changes to the order state after a DNS lookup, or undefined if there are none. Only
 * answers that no node has seen before count, so round-robin DNS and stale caches cause no retries.
 */
export function toDnsUpdate(
  status: HostCertificateStatus,
  { answers, missingRecord }: DnsObservation,
  nowMs: number,
): Partial<OrderProgress> | undefined {
  if (status.progress === undefined || !shouldWatchDns(status)) return undefined
  const { dnsAnswers, dnsChangesFullMs, validationsFullMs } = status.progress
  const { retryMs = 0, failedValidations = 0 } = status.progress
  const current = answers.slice(0, ANSWERS_MAX)
  if (dnsAnswers && current.every((answer) => dnsAnswers.includes(answer))) return undefined
  const allAnswers = [...new Set([...current, ...(dnsAnswers ?? [])])].slice(0, ANSWERS_MAX)
  const observed = { dnsAnswers: allAnswers, missingRecord }
  // The first lookup is only a baseline, unless it comes too late to tell what the CA saw.
  if (!dnsAnswers && (failedValidations < QUICK_ATTEMPTS || current.length === 0)) return observed
  if (getAvailableAtMs(DNS_CHANGES, dnsChangesFullMs, 1) > nowMs) return undefined
  const changed = {
    ...observed,
    dnsChangedMs: nowMs,
    dnsChangesFullMs: takeToken(DNS_CHANGES, dnsChangesFullMs, nowMs),
  }
  if (missingRecord !== undefined) return changed
  const isLastAttempt = getAvailableAtMs(VALIDATIONS, validationsFullMs, 2) > nowMs
  const earlyRetryMs = Math.max(
    nowMs + (isLastAttempt ? PROPAGATION_DELAY.lastAttemptMs : PROPAGATION_DELAY.defaultMs),
    getAvailableAtMs(VALIDATIONS, validationsFullMs, 1),
  )
  // Start again with the preferred challenge type.
  return { ...changed, retryMs: Math.min(retryMs, earlyRetryMs), challenge: undefined }
}

/** Counts a new failed validation, and adapts its regular backoff to the state of DNS. */
export function planValidationRetry(
  progress: OrderProgress,
  regularBackoffMs: number,
  nowMs: number,
): { backoffMs: number; validationsFullMs: number } {
  const { dnsChangedMs, missingRecord, failedValidations = 0, replacesMs } = progress
  const validationsFullMs = takeToken(VALIDATIONS, progress.validationsFullMs, nowMs)
  const withReserve = (delayMs: number, reserve: number) => {
    const availableAtMs = getAvailableAtMs(VALIDATIONS, validationsFullMs, 1 + reserve)
    return { backoffMs: Math.max(delayMs, availableAtMs - nowMs), validationsFullMs }
  }
  // Save two attempts for when the record appears.
  if (missingRecord !== undefined && replacesMs === 0 && failedValidations + 1 >= QUICK_ATTEMPTS)
    return withReserve(regularBackoffMs, 2)
  if (dnsChangedMs === undefined) return { backoffMs: regularBackoffMs, validationsFullMs }
  // Retry about 1, 3, 9, 27, … minutes after the change, until the CA sees it too.
  const elapsedMs = nowMs - dnsChangedMs
  const delayMs = Math.min(regularBackoffMs, Math.max(MINUTE_MS, 2 * elapsedMs))
  return withReserve(delayMs, elapsedMs < PROPAGATION_WINDOW_MS ? 0 : 1)
}

/** Returns when the bucket holds at least `tokens`. */
function getAvailableAtMs(bucket: Bucket, fullAtMs: number | undefined, tokens: number): number {
  return (fullAtMs ?? 0) - (bucket.size - tokens) * bucket.refillMs
}

/** Returns when the bucket is full again. Manual retries can empty it, but not overdraw it. */
function takeToken(
  { size, refillMs }: Bucket,
  fullAtMs: number | undefined,
  nowMs: number,
): number {
  return Math.min(Math.max(fullAtMs ?? 0, nowMs) + refillMs, nowMs + size * refillMs)
}
