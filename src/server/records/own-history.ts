import type { Logger } from '../../log/logger.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { type ClusterClock, SKEW_MAX_MS } from './cluster-clock.ts'
import { type History, advanced, asOf, isInTouch, mergedHistory } from './history.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import { allUntil, covers, joined } from './replaced-versions.ts'

/** Sets that were all out of touch count as a cluster again after running together for so long. */
const STAYED_MS = 3_600_000

interface OwnHistoryOptions {
  readonly nodeId: string
  readonly clock: Pick<ClusterClock, 'read'>
  readonly timers: Pick<Timers, 'nowMs' | 'dateMs'>
  readonly logger: Logger
  /** Saves `value`. It is called for changes that should not wait for the next write. */
  readonly save: () => Promise<unknown>
}

/** The History of this node's records, and the events that change it. */
export class OwnHistory {
  /** As it is saved, without the absence that may be under way. */
  value: History
  private readonly options: OwnHistoryOptions
  /** In monotonic time: the last tick, and the first meeting that left the set out of touch. */
  private tickedMs: number
  private metMs: number | undefined
  /** The highest counter of this node's versions without an end. */
  private ownCounter = 0

  constructor(options: OwnHistoryOptions) {
    this.options = options
    this.tickedMs = options.timers.nowMs()
    this.value = { sinceMs: options.timers.dateMs(), isLone: true, replaced: allUntil(0) }
  }

  /**
   * The time for versions and for the history: that of the cluster, even if this node's clock is
   * wrong. If the clocks dispute, it is the earliest that does not precede the last agreement.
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

  /** What ended before this time may be destroyed (see Horizon). */
  get certainMs(): number {
    return this.value.horizon?.certainMs ?? 0
  }

  /** Takes over a saved history. Older releases noted only when they last ran. */
  resume(saved: History, savedAtMs: number): void {
    const agreedAtMs = saved.isLone === true ? undefined : (saved.agreedAtMs ?? savedAtMs)
    this.value = { ...saved, agreedAtMs, replaced: saved.replaced ?? allUntil(savedAtMs) }
    // A lone node has no other way to tell its operator that its clock may be wrong.
    const stoppedMs = this.options.timers.dateMs() - savedAtMs
    if (stoppedMs >= -SKEW_MAX_MS && stoppedMs <= DELETIONS_KEPT_MS) return
    const when = stoppedMs < 0 ? 'at a later time than now' : 'more than 30 days ago'
    const about = { 'last-run': new Date(savedAtMs).toJSON() }
    this.options.logger.warn(`by its clock, the node last ran ${when}; check the clock`, about)
  }

  /** Counts the time that the node has run. */
  tick(): void {
    const [lastMs, nowMs] = [this.tickedMs, this.options.timers.nowMs()]
    this.tickedMs = nowMs
    const horizon = advanced(this.value.horizon, nowMs - lastMs, this.nowMs)
    this.value = { ...this.value, horizon }
  }

  /** The set has merged all of another one. */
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

  /** The set has taken a version, in place of `previous` if it had one. */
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
   * The time for a new version. It does not go back with the clock: not behind the last agreement,
   * and for a version without an end not behind this node's earlier ones (ReplacedVersions).
   */
  versionMs(hasEnd: boolean): number {
    const { agreedAtMs = 0, replaced } = this.value
    const own = replaced?.writers.find(({ nodeId }) => nodeId === this.options.nodeId)
    const lastCounter = hasEnd ? 0 : Math.max(this.ownCounter, own?.counter ?? 0)
    return Math.max(this.nowMs, agreedAtMs, lastCounter + 1)
  }

  /** The history without the times that move all the while. */
  private outline(nowMs: number): string {
    const { sinceMs, isLone, replaced, absence } = this.value
    const isBack = isInTouch(this.value, nowMs)
    return JSON.stringify([sinceMs, isLone, replaced?.writers, absence?.fromMs, isBack])
  }
}
