import type { ClusterNode } from '../../cluster/node.ts'
import type { Timers } from '../../net/loop/timers.ts'
import { DAY_MS, formatDuration } from '../../std/duration.ts'
import { type Calls, defineCall, handler, noBody } from '../rpc/call.ts'
import type { Fault } from '../problems/problem-list.ts'
import type { Written } from './record-backend.ts'
import { RecordError } from './record-set.ts'

/** Clocks that differ by no more than this agree. */
export const SKEW_MAX_MS = 30_000
/** A node whose clock is wrong by more than this refuses the writes that depend on time. */
const FAR_OFF_MS = 300_000

const COMPARE_MS = 5_000
/** A reading counts for this long, so that a node which is gone does not vote for ever. */
const READING_KEPT_MS = 30_000
/** A node asks only so many others: a majority of them is a majority of all, most likely. */
const PEERS_MAX = 6

const READ_CLOCK = defineCall<null, number>({ name: 'clock', parse: noBody, merge: 'primary' })

interface ClusterClockOptions {
  readonly nodeId: string
  readonly calls: Calls
  readonly nodes: () => Iterable<ClusterNode>
  readonly timers: Pick<Timers, 'nowMs' | 'dateMs'>
}

/** What a clock showed at a moment of this process's monotonic time. */
interface Reading {
  readonly dateMs: number
  readonly atMs: number
}

/** What the clocks say. Times are in milliseconds since 1970. */
export interface ClusterTime {
  /** The true time lies between these two. They are equal, unless no majority of clocks agrees. */
  readonly earliestMs: number
  readonly latestMs: number
  /** How far this node's clock is ahead of the median of the others; 0 without others. */
  readonly offsetMs: number
  /** `disputed`: no majority agrees with this node's clock. `far-off`: and it is to blame. */
  readonly status: 'agreed' | 'disputed' | 'far-off'
}

/**
 * Compares the clock of this node with those of other nodes and of the database.
 *
 * The majority is right. Two clocks that differ have none, so the one counts as right that has run
 * on steadily since they last agreed. A node that has never seen them agree, such as one that has
 * just started, suspects its own. A lone node has to believe its clock.
 *
 * Readings are carried forward by the monotonic clock. So a node notices a jump of its own clock at
 * once, and that of another at the next comparison.
 */
export class ClusterClock {
  readonly handler = handler(READ_CLOCK, () => this.options.timers.dateMs())
  private readonly options: ClusterClockOptions
  /** By the name of the clock's owner: `node a`, `the database`. */
  private readonly readings = new Map<string, Reading>()
  /** This node's clock when a majority last agreed with it. */
  private confirmed: Reading | undefined
  private asked = { atMs: Number.NEGATIVE_INFINITY, ids: '' }

  constructor(options: ClusterClockOptions) {
    this.options = options
  }

  /** Notes what another clock shows now. */
  heard(owner: string, dateMs: number): void {
    if (!Number.isSafeInteger(dateMs)) return
    this.readings.set(owner, { dateMs, atMs: this.options.timers.nowMs() })
    const { status } = this.read()
    if (status === 'agreed') this.confirmed = this.ownReading()
  }

  /** Compares the clocks if that is due, or if there are new nodes to ask. */
  tick(): void {
    const isDue = this.options.timers.nowMs() - this.asked.atMs >= COMPARE_MS
    if (isDue || this.peerIds().join() !== this.asked.ids) void this.compare()
  }

  /** Asks the other nodes now. Never rejects. */
  async compare(): Promise<void> {
    const ids = this.peerIds()
    this.asked = { atMs: this.options.timers.nowMs(), ids: ids.join() }
    await Promise.all(ids.map(async (id) => this.ask(id)))
  }

  /** Asks one node, if it can tell. Never rejects: without a response, its clock has no vote. */
  async ask(nodeId: string): Promise<void> {
    if (!this.tellingIds().includes(nodeId)) return
    const dateMs = await this.options.calls.call(nodeId, READ_CLOCK, null).catch(() => Number.NaN)
    this.heard(`node ${nodeId}`, dateMs)
  }

  /** Works like `read`, but asks again before it blames a clock: it may have been set just now. */
  async check(): Promise<ClusterTime> {
    if (this.read().status !== 'agreed') await this.compare()
    return this.read()
  }

  read(): ClusterTime {
    const own = this.ownReading()
    const others = this.otherTimes(own.atMs).sort((a, b) => a - b)
    const offsetMs = own.dateMs - (others[others.length >> 1] ?? own.dateMs)
    const all = [own.dateMs, ...others]
    const agreedMs = all.find((one) => 2 * within(all, one, SKEW_MAX_MS).length > all.length)
    if (agreedMs === own.dateMs) return { ...spanOf([agreedMs]), offsetMs, status: 'agreed' }
    if (agreedMs !== undefined) {
      const isFar = Math.abs(own.dateMs - agreedMs) > FAR_OFF_MS
      return { ...spanOf([agreedMs]), offsetMs, status: isFar ? 'far-off' : 'disputed' }
    }
    const steady = this.confirmed ? within(all, timeAt(this.confirmed, own.atMs), FAR_OFF_MS) : []
    const isFar = Math.abs(offsetMs) > FAR_OFF_MS && !steady.includes(own.dateMs)
    const span = spanOf(steady.length > 0 ? steady : all)
    return { ...span, offsetMs, status: isFar ? 'far-off' : 'disputed' }
  }

  /** Says how this node's clock differs; undefined if a majority agrees with it. */
  get fault(): Fault | undefined {
    const { status, offsetMs } = this.read()
    if (status === 'agreed') return undefined
    const byMs = Math.round(Math.abs(offsetMs) / 1_000) * 1_000
    const by = byMs < 2 * DAY_MS ? formatDuration(byMs) : `${Math.round(byMs / DAY_MS)} days`
    const [only, ...more] = this.readings.keys()
    const others = more.length === 0 ? `that of ${only}` : 'the others'
    const way = offsetMs > 0 ? 'ahead of' : 'behind'
    return {
      code: 'clock-skew',
      text: `the clock of node ${this.options.nodeId} is ${by} ${way} ${others}`,
      remedy: 'set the clocks of the nodes and of the database, and keep them right with NTP',
    }
  }

  get isFarOff(): boolean {
    return this.read().status === 'far-off'
  }

  /** Rejects with a RecordError if the clock is still far off after a new comparison. */
  async confirmOrRefuse(): Promise<void> {
    await this.compare()
    if (!this.isFarOff) return
    const text = `this change depends on time, and ${this.fault?.text}; set it, or use another node`
    throw new RecordError('wrong-clock', text)
  }

  /** What the response to a write that depends on time has to say about the clocks. */
  get doubt(): Pick<Written, 'warnings'> {
    const { fault } = this
    return fault ? { warnings: [`${fault.text}, so the times of this change may be wrong`] } : {}
  }

  private ownReading(): Reading {
    const { timers } = this.options
    return { dateMs: timers.dateMs(), atMs: timers.nowMs() }
  }

  private otherTimes(nowMs: number): number[] {
    for (const [owner, { atMs }] of this.readings) {
      if (nowMs - atMs > READING_KEPT_MS) this.readings.delete(owner)
    }
    return Array.from(this.readings.values(), (reading) => timeAt(reading, nowMs))
  }

  /** The nodes that follow this one by id, so that each node is asked by as many. */
  private peerIds(): string[] {
    const { nodeId } = this.options
    const ids = this.tellingIds().sort()
    const ring = [...ids.filter((id) => id > nodeId), ...ids.filter((id) => id < nodeId)]
    return ring.slice(0, PEERS_MAX)
  }

  private tellingIds(): string[] {
    return [...this.options.nodes()]
      .filter(({ status, features }) => status === 'reachable' && features.has('tells-time'))
      .map(({ id }) => id)
  }
}

function timeAt({ dateMs, atMs }: Reading, nowMs: number): number {
  return Math.round(dateMs + nowMs - atMs)
}

function within(times: readonly number[], timeMs: number, distanceMs: number): number[] {
  return times.filter((other) => Math.abs(other - timeMs) <= distanceMs)
}

function spanOf(times: readonly number[]): Pick<ClusterTime, 'earliestMs' | 'latestMs'> {
  return { earliestMs: Math.min(...times), latestMs: Math.max(...times) }
}
