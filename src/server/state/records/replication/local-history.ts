import type { Logger } from '#io/log/logger.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { type ClusterClock, SKEW_MAX_MS } from './cluster-clock.ts'
import {
  type History,
  advanceWatermark,
  getHistoryAsOf,
  isInSync,
  mergeHistories,
} from './history.ts'
import { TOMBSTONE_TTL_MS } from '../store/record-set.ts'
import type { SharedRecord } from '../store/record.ts'
import { coverAllUpTo, coversVersion, mergeReplacedVersions } from './replaced-versions.ts'

/**
 * How long replicas that were all out of sync must stay connected before they count as in sync
 * again.
 */
const RECONNECT_PERIOD_MS = 3_600_000

interface LocalHistoryOptions {
  readonly nodeId: string
  readonly clock: Pick<ClusterClock, 'read'>
  readonly timers: Pick<Timers, 'nowMs' | 'wallClockMs'>
  readonly logger: Logger
  /** Persists the history immediately, without waiting for the next record write. */
  readonly save: () => Promise<unknown>
}

/** Maintains the local replica's sync history (see history.ts). */
export class LocalHistory {
  /**
   * The persisted form of the sync history. Unlike `current`, it does not include an ongoing
   * offline period.
   */
  value: History
  private readonly options: LocalHistoryOptions
  /** The monotonic time of the last tick. */
  private lastTickMs: number
  /**
   * When this stale replica started syncing again (monotonic time). RECONNECT_PERIOD_MS is measured
   * from here.
   */
  private reconnectedAtMs: number | undefined
  /** The highest version counter that this node has written for a record without an expiry. */
  private localCounter = 0

  constructor(options: LocalHistoryOptions) {
    this.options = options
    this.lastTickMs = options.timers.nowMs()
    this.value = { sinceMs: options.timers.wallClockMs(), isLone: true, replaced: coverAllUpTo(0) }
  }

  /**
   * The cluster's estimate of the current time, which is used for record versions even if the local
   * clock is wrong. If no majority of clocks agrees, the estimate is a range, and its earliest time
   * is used. An earliest time before the last sync is implausible, so the latest time is used in
   * that case.
   */
  get nowMs(): number {
    const { earliestMs, latestMs } = this.options.clock.read()
    return earliestMs >= (this.value.agreedAtMs ?? 0) ? earliestMs : latestMs
  }

  get current(): History {
    return getHistoryAsOf(this.value, this.nowMs)
  }

  get isInSync(): boolean {
    return isInSync(this.value, this.nowMs)
  }

  /** Data that expired before this time may be purged (see GcWatermark). */
  get gcWatermarkMs(): number {
    return this.value.horizon?.certainMs ?? 0
  }

  /**
   * Restores the persisted sync history. Older releases did not store the last sync time, so it
   * defaults to `savedAtMs`.
   */
  restore(savedHistory: History, savedAtMs: number): void {
    const agreedAtMs =
      savedHistory.isLone === true ? undefined : (savedHistory.agreedAtMs ?? savedAtMs)
    this.value = {
      ...savedHistory,
      agreedAtMs,
      replaced: savedHistory.replaced ?? coverAllUpTo(savedAtMs),
    }
    // Warn if the downtime is implausible. A single node has no peers to compare clocks with, so
    // this is its only way to detect a wrong clock.
    const downtimeMs = this.options.timers.wallClockMs() - savedAtMs
    if (downtimeMs >= -SKEW_MAX_MS && downtimeMs <= TOMBSTONE_TTL_MS) return
    const ageText = downtimeMs < 0 ? 'in the future' : 'more than 30 days ago'
    const logFields = { 'last-run': new Date(savedAtMs).toJSON() }
    this.options.logger.warn(
      `the timestamp of the node's last run is ${ageText}; check the system clock`,
      logFields,
    )
  }

  /** Advances the GC watermark by the uptime since the last tick. */
  tick(): void {
    const [lastMs, nowMs] = [this.lastTickMs, this.options.timers.nowMs()]
    this.lastTickMs = nowMs
    const horizon = advanceWatermark(this.value.horizon, nowMs - lastMs, this.nowMs)
    this.value = { ...this.value, horizon }
  }

  /** Updates the history after a full sync with another replica. */
  recordSync(remoteHistory: History): void {
    const { nowMs } = this
    const monotonicMs = this.options.timers.nowMs()
    const hasStayedConnected =
      monotonicMs - (this.reconnectedAtMs ?? monotonicMs) >= RECONNECT_PERIOD_MS
    const mergedHistory = mergeHistories(getHistoryAsOf(this.value, nowMs), remoteHistory, {
      nowMs,
      hasStayedConnected,
    })
    this.reconnectedAtMs = isInSync(mergedHistory, nowMs)
      ? undefined
      : (this.reconnectedAtMs ?? monotonicMs)
    const previousFingerprint = this.fingerprint(nowMs)
    this.value = mergedHistory
    if (this.fingerprint(nowMs) !== previousFingerprint) void this.options.save()
  }

  /**
   * Updates the version counter and the version vector after the replica stores a record.
   * `previous` is the version that was overwritten, if any.
   */
  recordVersion(record: SharedRecord, previous: SharedRecord | undefined): void {
    if (record.nodeId === this.options.nodeId && record.keptUntilMs === undefined) {
      this.localCounter = Math.max(this.localCounter, record.counter)
    }
    const { replaced } = this.value
    if (previous === undefined || previous.keptUntilMs !== undefined) return
    if (replaced === undefined || coversVersion(replaced, previous)) return
    this.value = {
      ...this.value,
      replaced: mergeReplacedVersions(replaced, { floor: 0, writers: [previous] }),
    }
  }

  /**
   * Returns the timestamp for a new record version. It never precedes the last sync, even if the
   * clock goes back. For records without an expiry it is strictly increasing on this node, as the
   * version vector requires.
   */
  getVersionTimeMs(hasExpiry: boolean): number {
    const { agreedAtMs = 0, replaced } = this.value
    const localWriter = replaced?.writers.find(({ nodeId }) => nodeId === this.options.nodeId)
    const lastCounter = hasExpiry ? 0 : Math.max(this.localCounter, localWriter?.counter ?? 0)
    return Math.max(this.nowMs, agreedAtMs, lastCounter + 1)
  }

  /**
   * Serializes the history without its constantly changing timestamps, to detect changes worth
   * persisting.
   */
  private fingerprint(nowMs: number): string {
    const { sinceMs, isLone, replaced, absence } = this.value
    const isSynced = isInSync(this.value, nowMs)
    return JSON.stringify([sinceMs, isLone, replaced?.writers, absence?.fromMs, isSynced])
  }
}
