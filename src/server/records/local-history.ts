import type { Logger } from '../../log/logger.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { type ClusterClock, SKEW_MAX_MS } from './cluster-clock.ts'
import {
  type History,
  advanceWatermark,
  getHistoryAsOf,
  isInSync,
  mergeHistories,
} from './history.ts'
import { TOMBSTONE_TTL_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import { coverAllUpTo, coversVersion, mergeReplacedVersions } from './replaced-versions.ts'

/**
 * Replicas that were all out of sync count as a cluster again after staying connected for this
 * long.
 */
const RECONNECT_PERIOD_MS = 3_600_000

interface LocalHistoryOptions {
  readonly nodeId: string
  readonly clock: Pick<ClusterClock, 'read'>
  readonly timers: Pick<Timers, 'nowMs' | 'dateMs'>
  readonly logger: Logger
  /** Persists `value`. Called for changes that should not wait for the next record write. */
  readonly save: () => Promise<unknown>
}

/** Maintains the History of the local replica. */
export class LocalHistory {
  /** The history as persisted, which excludes any ongoing absence. */
  value: History
  private readonly options: LocalHistoryOptions
  /** Monotonic times of the last tick, and of the first merge that left the replica out of sync. */
  private lastTickMs: number
  private reconnectedAtMs: number | undefined
  /** The highest counter among this node's versions that have no expiry. */
  private localCounter = 0

  constructor(options: LocalHistoryOptions) {
    this.options = options
    this.lastTickMs = options.timers.nowMs()
    this.value = { sinceMs: options.timers.dateMs(), isLone: true, replaced: coverAllUpTo(0) }
  }

  /**
   * The time used for versions and history. It is the cluster's time, even if the local clock is
   * wrong. If the clocks disagree, it is the earliest candidate that is not before the last sync.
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

  /** Restores a persisted history. Older releases stored only the time at which they last ran. */
  restore(saved: History, savedAtMs: number): void {
    const agreedAtMs = saved.isLone === true ? undefined : (saved.agreedAtMs ?? savedAtMs)
    this.value = { ...saved, agreedAtMs, replaced: saved.replaced ?? coverAllUpTo(savedAtMs) }
    // A single node has no other clock to compare with, so this is its only way to warn about a
    // wrong one.
    const stoppedMs = this.options.timers.dateMs() - savedAtMs
    if (stoppedMs >= -SKEW_MAX_MS && stoppedMs <= TOMBSTONE_TTL_MS) return
    const when = stoppedMs < 0 ? 'at a later time than now' : 'more than 30 days ago'
    const logFields = { 'last-run': new Date(savedAtMs).toJSON() }
    this.options.logger.warn(`by its clock, the node last ran ${when}; check the clock`, logFields)
  }

  /** Advances the GC watermark by the uptime since the last tick. */
  tick(): void {
    const [lastMs, nowMs] = [this.lastTickMs, this.options.timers.nowMs()]
    this.lastTickMs = nowMs
    const horizon = advanceWatermark(this.value.horizon, nowMs - lastMs, this.nowMs)
    this.value = { ...this.value, horizon }
  }

  /** Records that the replica has merged all records of another replica. */
  recordSync(other: History): void {
    const { nowMs } = this
    const runningMs = this.options.timers.nowMs()
    const hasStayedConnected =
      runningMs - (this.reconnectedAtMs ?? runningMs) >= RECONNECT_PERIOD_MS
    const merged = mergeHistories(getHistoryAsOf(this.value, nowMs), other, {
      nowMs,
      hasStayedConnected,
    })
    this.reconnectedAtMs = isInSync(merged, nowMs) ? undefined : (this.reconnectedAtMs ?? runningMs)
    const before = this.fingerprint(nowMs)
    this.value = merged
    if (this.fingerprint(nowMs) !== before) void this.options.save()
  }

  /** Records that the replica has stored a version, replacing `previous` if there was one. */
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
   * Returns the timestamp for a new version. Even if the clock goes back, it is never before the
   * last sync. For a version without an expiry, it is also after this node's earlier versions, as
   * ReplacedVersions requires.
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
