import type { Logger } from '../../log/logger.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { type ClusterClock, SKEW_MAX_MS } from './cluster-clock.ts'
import { type History, advanced, asOf, isInTouch, mergedHistory } from './history.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import { allUntil, covers, joined } from './replaced-versions.ts'

/**
 * Replicas that were all out of sync count as a cluster again after staying connected for this
 * long.
 */
const STAYED_MS = 3_600_000

interface OwnHistoryOptions {
  readonly nodeId: string
  readonly clock: Pick<ClusterClock, 'read'>
  readonly timers: Pick<Timers, 'nowMs' | 'dateMs'>
  readonly logger: Logger
  /** Persists `value`. Called for changes that should not wait for the next record write. */
  readonly save: () => Promise<unknown>
}

/** Maintains the History of the local replica. */
export class OwnHistory {
  /** The history as persisted, which excludes any ongoing absence. */
  value: History
  private readonly options: OwnHistoryOptions
  /** Monotonic times of the last tick, and of the first merge that left the replica out of sync. */
  private tickedMs: number
  private metMs: number | undefined
  /** The highest counter among this node's versions that have no expiry. */
  private ownCounter = 0

  constructor(options: OwnHistoryOptions) {
    this.options = options
    this.tickedMs = options.timers.nowMs()
    this.value = { sinceMs: options.timers.dateMs(), isLone: true, replaced: allUntil(0) }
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
    return asOf(this.value, this.nowMs)
  }

  get isInTouch(): boolean {
    return isInTouch(this.value, this.nowMs)
  }

  /** Data that expired before this time may be purged (see GcWatermark). */
  get certainMs(): number {
    return this.value.horizon?.certainMs ?? 0
  }

  /** Restores a persisted history. Older releases stored only the time at which they last ran. */
  resume(saved: History, savedAtMs: number): void {
    const agreedAtMs = saved.isLone === true ? undefined : (saved.agreedAtMs ?? savedAtMs)
    this.value = { ...saved, agreedAtMs, replaced: saved.replaced ?? allUntil(savedAtMs) }
    // A single node has no other clock to compare with, so this is its only way to warn about a
    // wrong one.
    const stoppedMs = this.options.timers.dateMs() - savedAtMs
    if (stoppedMs >= -SKEW_MAX_MS && stoppedMs <= DELETIONS_KEPT_MS) return
    const when = stoppedMs < 0 ? 'at a later time than now' : 'more than 30 days ago'
    const about = { 'last-run': new Date(savedAtMs).toJSON() }
    this.options.logger.warn(`by its clock, the node last ran ${when}; check the clock`, about)
  }

  /** Advances the GC watermark by the uptime since the last tick. */
  tick(): void {
    const [lastMs, nowMs] = [this.tickedMs, this.options.timers.nowMs()]
    this.tickedMs = nowMs
    const horizon = advanced(this.value.horizon, nowMs - lastMs, this.nowMs)
    this.value = { ...this.value, horizon }
  }

  /** Records that the replica has merged all records of another replica. */
  agree(other: History): void {
    const { nowMs } = this
    const runningMs = this.options.timers.nowMs()
    const hasStayed = runningMs - (this.metMs ?? runningMs) >= STAYED_MS
    const merged = mergedHistory(asOf(this.value, nowMs), other, { nowMs, hasStayed })
    this.metMs = isInTouch(merged, nowMs) ? undefined : (this.metMs ?? runningMs)
    const before = this.outline(nowMs)
    this.value = merged
    if (this.outline(nowMs) !== before) void this.options.save()
  }

  /** Records that the replica has stored a version, replacing `previous` if there was one. */
  took(record: SharedRecord, previous: SharedRecord | undefined): void {
    if (record.nodeId === this.options.nodeId && record.keptUntilMs === undefined) {
      this.ownCounter = Math.max(this.ownCounter, record.counter)
    }
    const { replaced } = this.value
    if (previous === undefined || previous.keptUntilMs !== undefined) return
    if (replaced === undefined || covers(replaced, previous)) return
    this.value = { ...this.value, replaced: joined(replaced, { floor: 0, writers: [previous] }) }
  }

  /**
   * Returns the timestamp for a new version. Even if the clock goes back, it is never before the
   * last sync. For a version without an expiry, it is also after this node's earlier versions, as
   * ReplacedVersions requires.
   */
  versionMs(hasEnd: boolean): number {
    const { agreedAtMs = 0, replaced } = this.value
    const own = replaced?.writers.find(({ nodeId }) => nodeId === this.options.nodeId)
    const lastCounter = hasEnd ? 0 : Math.max(this.ownCounter, own?.counter ?? 0)
    return Math.max(this.nowMs, agreedAtMs, lastCounter + 1)
  }

  /**
   * Serializes the history without its constantly changing timestamps, to detect changes worth
   * persisting.
   */
  private outline(nowMs: number): string {
    const { sinceMs, isLone, replaced, absence } = this.value
    const isBack = isInTouch(this.value, nowMs)
    return JSON.stringify([sinceMs, isLone, replaced?.writers, absence?.fromMs, isBack])
  }
}
