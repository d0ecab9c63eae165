import { type ClusterNode, hasAnnounced } from '#core/routing-table/node.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { DAY_MS, formatDuration } from '#std/duration.ts'
import {
  type Calls,
  defineCall,
  createCallHandler,
  parseNoBody,
} from '../../../cluster/rpc/call.ts'
import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import type { WriteResult } from '../record-backend.ts'
import { RecordError } from '../store/record-set.ts'

/** The maximum clock skew at which two clocks are considered to agree. */
export const SKEW_MAX_MS = 30_000
/** A node whose clock is off by more than this rejects time-dependent writes. */
const SEVERE_SKEW_MS = 300_000

const COMPARE_INTERVAL_MS = 5_000
/**
 * How long a clock sample stays valid, so that the clock of a departed node is eventually ignored.
 */
const SAMPLE_TTL_MS = 30_000
/**
 * The maximum number of peers whose clocks are sampled. The majority of this sample very likely
 * matches the majority of the cluster.
 */
const SAMPLED_PEERS_MAX = 6

const READ_CLOCK_CALL = defineCall<null, number>({
  name: 'clock',
  parse: parseNoBody,
  merge: 'primary',
})

interface ClusterClockOptions {
  readonly nodeId: string
  readonly calls: Calls
  readonly nodes: () => Iterable<ClusterNode>
  readonly timers: Pick<Timers, 'nowMs' | 'wallClockMs'>
}

/** A wall-clock sample (`dateMs`) and the local monotonic time at which it was taken (`atMs`). */
interface ClockSample {
  readonly dateMs: number
  readonly atMs: number
}

/** The cluster's estimate of the current time. Timestamps are Unix time in ms. */
export interface ClusterTime {
  /**
   * The lower and upper bounds of the estimated time. They are equal if a majority of the clocks
   * agree.
   */
  readonly earliestMs: number
  readonly latestMs: number
  /** How far the local clock is ahead of the median of the other clocks, or 0 if there are none. */
  readonly offsetMs: number
  /**
   * The state of the local clock:
   *
   * - `agreed`: a majority of the clocks agree with it.
   * - `disputed`: no majority agrees with it.
   * - `far-off`: no majority agrees with it, and it is considered severely skewed.
   */
  readonly status: 'agreed' | 'disputed' | 'far-off'
}

/**
 * Detects clock skew by comparing the local clock with those of peers and the database.
 *
 * The majority is trusted. If there are only two clocks and they disagree, the clock that has not
 * jumped since they last agreed is trusted. If the node has never seen the two agree, for example
 * right after startup, it distrusts its own clock. A single node has to trust its clock.
 *
 * Samples are extrapolated with the monotonic clock, so a node notices a jump of its own clock
 * immediately, and a jump of another clock at the next comparison.
 */
export class ClusterClock {
  readonly handler = createCallHandler(READ_CLOCK_CALL, () => this.options.timers.wallClockMs())
  private readonly options: ClusterClockOptions
  /** The latest sample from each clock, by source name: `node a`, `the database`. */
  private readonly samples = new Map<string, ClockSample>()
  /** The local clock reading from the last time that it agreed with the majority. */
  private lastAgreedSample: ClockSample | undefined
  private lastComparison = { atMs: Number.NEGATIVE_INFINITY, ids: '' }

  constructor(options: ClusterClockOptions) {
    this.options = options
  }

  /** Records the current time reported by another clock. */
  recordSample(source: string, dateMs: number): void {
    if (!Number.isSafeInteger(dateMs)) return
    this.samples.set(source, { dateMs, atMs: this.options.timers.nowMs() })
    const { status } = this.read()
    if (status === 'agreed') this.lastAgreedSample = this.sampleLocalClock()
  }

  /** Compares the clocks if the interval has elapsed or the set of sampled peers has changed. */
  tick(): void {
    const isComparisonDue =
      this.options.timers.nowMs() - this.lastComparison.atMs >= COMPARE_INTERVAL_MS
    if (isComparisonDue || this.selectPeerIds().join() !== this.lastComparison.ids)
      void this.compare()
  }

  /** Samples the peers' clocks now. Never rejects. */
  async compare(): Promise<void> {
    const ids = this.selectPeerIds()
    this.lastComparison = { atMs: this.options.timers.nowMs(), ids: ids.join() }
    await Promise.all(ids.map(async (id) => this.samplePeer(id)))
  }

  /**
   * Samples one peer's clock, if the peer supports it. Never rejects: a peer that does not respond
   * is not counted.
   */
  async samplePeer(nodeId: string): Promise<void> {
    if (!this.getCapablePeerIds().includes(nodeId)) return
    const dateMs = await this.options.calls
      .call(nodeId, READ_CLOCK_CALL, null)
      .catch(() => Number.NaN)
    this.recordSample(`node ${nodeId}`, dateMs)
  }

  /**
   * Returns the cluster time. If the local clock appears skewed, resamples the peers first, since a
   * clock may have just been corrected.
   */
  async checkClusterTime(): Promise<ClusterTime> {
    if (this.read().status !== 'agreed') await this.compare()
    return this.read()
  }

  read(): ClusterTime {
    const localSample = this.sampleLocalClock()
    const remoteTimes = this.estimateRemoteTimes(localSample.atMs).sort((a, b) => a - b)
    const offsetMs =
      localSample.dateMs - (remoteTimes[remoteTimes.length >> 1] ?? localSample.dateMs)
    const allTimes = [localSample.dateMs, ...remoteTimes]
    const agreedMs = allTimes.find(
      (timeMs) => 2 * filterTimesNear(allTimes, timeMs, SKEW_MAX_MS).length > allTimes.length,
    )
    if (agreedMs === localSample.dateMs)
      return { ...toTimeRange([agreedMs]), offsetMs, status: 'agreed' }
    if (agreedMs !== undefined) {
      const isSkewSevere = Math.abs(localSample.dateMs - agreedMs) > SEVERE_SKEW_MS
      return { ...toTimeRange([agreedMs]), offsetMs, status: isSkewSevere ? 'far-off' : 'disputed' }
    }
    const timesNearLastAgreed = this.lastAgreedSample
      ? filterTimesNear(
          allTimes,
          extrapolate(this.lastAgreedSample, localSample.atMs),
          SEVERE_SKEW_MS,
        )
      : []
    const isSkewSevere =
      Math.abs(offsetMs) > SEVERE_SKEW_MS && !timesNearLastAgreed.includes(localSample.dateMs)
    const timeRange = toTimeRange(timesNearLastAgreed.length > 0 ? timesNearLastAgreed : allTimes)
    return { ...timeRange, offsetMs, status: isSkewSevere ? 'far-off' : 'disputed' }
  }

  /** The `clock-skew` problem, or undefined if the local clock agrees with the majority. */
  get problem(): ProblemDetails | undefined {
    const { status, offsetMs } = this.read()
    if (status === 'agreed') return undefined
    const skewMs = Math.round(Math.abs(offsetMs) / 1_000) * 1_000
    const skewText =
      skewMs < 2 * DAY_MS ? formatDuration(skewMs) : `${Math.round(skewMs / DAY_MS)} days`
    const [onlySource, ...otherSources] = this.samples.keys()
    const referenceText = otherSources.length === 0 ? `that of ${onlySource}` : 'the others'
    const direction = offsetMs > 0 ? 'ahead of' : 'behind'
    return {
      code: 'clock-skew',
      text: `the clock of node ${this.options.nodeId} is ${skewText} ${direction} ${referenceText}`,
      remedy:
        'correct the clocks of the nodes and the database, and keep them synchronized with NTP',
    }
  }

  get isSeverelySkewed(): boolean {
    return this.read().status === 'far-off'
  }

  /**
   * Rejects with a RecordError if the local clock is still badly skewed after a fresh comparison.
   */
  async rejectIfSkewed(): Promise<void> {
    await this.compare()
    if (!this.isSeverelySkewed) return
    const cause = `this change depends on time, and ${this.problem?.text}`
    throw new RecordError('wrong-clock', `${cause}; set it, or use another node`)
  }

  /** The clock skew warnings to include in the response to a time-dependent write. */
  get skewWarnings(): Pick<WriteResult, 'warnings'> {
    const { problem } = this
    return problem
      ? { warnings: [`${problem.text}, so the timestamps of this change may be wrong`] }
      : {}
  }

  private sampleLocalClock(): ClockSample {
    const { timers } = this.options
    return { dateMs: timers.wallClockMs(), atMs: timers.nowMs() }
  }

  private estimateRemoteTimes(nowMs: number): number[] {
    for (const [source, { atMs }] of this.samples) {
      if (nowMs - atMs > SAMPLE_TTL_MS) this.samples.delete(source)
    }
    return Array.from(this.samples.values(), (sample) => extrapolate(sample, nowMs))
  }

  /**
   * Selects the peers whose clocks to sample: the next nodes in a ring ordered by ID. This spreads
   * the sampling load evenly.
   */
  private selectPeerIds(): string[] {
    const { nodeId } = this.options
    const ids = this.getCapablePeerIds().sort()
    const peerRing = [...ids.filter((id) => id > nodeId), ...ids.filter((id) => id < nodeId)]
    return peerRing.slice(0, SAMPLED_PEERS_MAX)
  }

  private getCapablePeerIds(): string[] {
    return [...this.options.nodes()]
      .filter((node) => node.status === 'reachable' && hasAnnounced(node))
      .map(({ id }) => id)
  }
}

function extrapolate({ dateMs, atMs }: ClockSample, nowMs: number): number {
  return Math.round(dateMs + nowMs - atMs)
}

function filterTimesNear(times: readonly number[], timeMs: number, distanceMs: number): number[] {
  return times.filter((other) => Math.abs(other - timeMs) <= distanceMs)
}

function toTimeRange(times: readonly number[]): Pick<ClusterTime, 'earliestMs' | 'latestMs'> {
  return { earliestMs: Math.min(...times), latestMs: Math.max(...times) }
}
