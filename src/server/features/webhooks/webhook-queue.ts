import { assert } from '../../../std/assert.ts'
import { Backoff } from '../../../std/backoff.ts'
import { BoundedSet } from '../../../std/bounded-map.ts'
import type { Random } from '../../../std/prng.ts'
import { serialOf, type PikoEvent } from '../../events/event.ts'
import { inOrderOfNodes, interleave } from '../../events/interleave.ts'

/** The maximum number of queued events per receiver. Beyond it, the oldest are dropped. */
const WAITING_MAX = 10_000

/**
 * How long the sender keeps retrying an event. Measured as elapsed running time: an event's
 * timestamp is never compared with a clock, since either may be off by years.
 */
const OFFERED_MS = 3_600_000

/**
 * The other nodes keep events longer, so that the sender reports the loss even if it received the
 * event last.
 */
const HELD_MS = 2 * OFFERED_MS

/** The maximum number of concurrent requests per receiver. */
const REQUESTS_MAX = 8

/**
 * How long a new leader waits before sending, so that the previous leader's in-flight requests can
 * finish.
 */
const TAKE_OVER_MS = 2_000

/** The backoff between delivery attempts for one event. */
const EVENT_BACKOFF = { minMs: 1_000, maxMs: 60_000, jitter: 0.2 }

/** The backoff for the whole receiver after a failed request. */
const RECEIVER_BACKOFF = { minMs: 500, maxMs: 10_000, jitter: 0.2 }

/**
 * The maximum number of rejected events retried per tick, since a receiver may reject thousands.
 */
const REPEATS_MAX = 8

/** The result of a delivery attempt. `retryAfterMs` is the receiver's Retry-After delay, or 0. */
export type Outcome =
  | { readonly kind: 'accepted' }
  /** The receiver responded with 410 Gone and wants no more events. */
  | { readonly kind: 'gone' }
  /**
   * `refused`: the receiver is up but rejected this event. `failed`: the receiver is down or
   * overloaded.
   */
  | { readonly kind: 'refused' | 'failed'; readonly retryAfterMs: number }

export type DropReason = 'expired' | 'full' | 'gone'

/** The callbacks through which the queue performs I/O. */
export interface WebhookQueueHost {
  /** Sends the event. The host must call `completed` afterwards. */
  send(event: PikoEvent): void
  /** Called when the event has been delivered or abandoned, so that peers can drop it too. */
  settled(event: PikoEvent): void
  /** Called when the queued events have changed. */
  changed?(): void
  /** Called when an event is abandoned without being delivered. */
  dropped(event: PikoEvent, reason: DropReason): void
}

interface Waiting {
  readonly event: PikoEvent
  readonly lane: Lane
  readonly heardMs: number
}

/** The ordered events of one subject. Only the first is sent at a time. */
interface Lane {
  readonly key: string
  readonly events: Map<string, Waiting>
  /** The highest serial number seen from each node. */
  readonly serials: Map<string, number>
  /**
   * True if an event arrived after a later event from the same node, so that the lane needs
   * sorting.
   */
  isMixed: boolean
  readonly backoff: Backoff
  retryAtMs: number
  isSending: boolean
  /** Whether the receiver rejected the last request. */
  isRefused: boolean
}

/**
 * Schedules the delivery of events to one receiver. All nodes queue the events, but only the leader
 * sends them:
 *
 *     lanes   shop  [ online ][ offline ][ online ]     one request at a time, preserving order
 *             wiki  [ offline ]                         other subjects are not blocked
 *
 * After a failure, the receiver gets one request at a time until it accepts events again. A
 * rejected event delays only its own lane.
 */
export class WebhookQueue {
  private readonly host: WebhookQueueHost
  private readonly random: Random
  /** The queued events by ID, oldest first. */
  private readonly waiting = new Map<string, Waiting>()
  /** The lanes in round-robin order: the most recently tried come last. */
  private readonly lanes = new Map<string, Lane>()
  /**
   * The IDs of events that were delivered or abandoned on any node. Peers may still offer these
   * events.
   */
  private readonly done = new BoundedSet<string>(WAITING_MAX)
  private readonly pause: Backoff
  private leadsFromMs = Number.POSITIVE_INFINITY
  private pausedUntilMs = 0
  /** The lane of each in-flight event, by event ID. */
  private readonly requests = new Map<string, Lane>()
  private requestsMax = REQUESTS_MAX
  private repeatsLeft = REPEATS_MAX
  private isGone = false

  constructor(host: WebhookQueueHost, random: Random) {
    this.host = host
    this.random = random
    this.pause = new Backoff(RECEIVER_BACKOFF, random)
  }

  get size(): number {
    return this.waiting.size
  }

  /** Yields the undelivered events, oldest first. */
  *events(): Generator<PikoEvent> {
    for (const { event } of this.waiting.values()) yield event
  }

  /** Returns the IDs of the most recently delivered or abandoned events. */
  settledIds(): Iterable<string> {
    return this.done.values()
  }

  add(event: PikoEvent, nowMs: number): void {
    if (!this.isNew(event)) return
    this.append({ event, lane: this.laneOf(event), heardMs: nowMs })
    this.trim()
    this.send(nowMs)
  }

  /** Inserts events from a peer's queue or from disk, in timestamp order. */
  addMissed(events: readonly PikoEvent[], nowMs: number): void {
    const missed = events
      .filter((event) => this.isNew(event))
      .map((event) => ({ event, lane: this.laneOf(event), heardMs: nowMs }))
    if (missed.length === 0) return
    const all = interleave([...this.waiting.values()], missed, ({ event }) => event.timeMs)
    this.waiting.clear()
    for (const { events: ofLane } of this.lanes.values()) ofLane.clear()
    for (const waiting of all) this.append(waiting)
    this.trim()
  }

  /** Marks an event as delivered or abandoned. */
  settled(id: string): void {
    this.done.add(id)
    this.remove(this.waiting.get(id))
  }

  /** Sets whether this node is the leader. Call it whenever that may have changed. */
  lead(isLead: boolean, nowMs: number): void {
    if (isLead === this.isLead) return
    this.leadsFromMs = isLead ? nowMs + TAKE_OVER_MS : Number.POSITIVE_INFINITY
  }

  /** Handles the result of a delivery attempt. */
  completed(event: PikoEvent, outcome: Outcome, nowMs: number): void {
    const lane = this.requests.get(event.id)
    assert(lane !== undefined, 'a request completes only once')
    this.requests.delete(event.id)
    lane.isSending = false
    lane.isRefused = outcome.kind === 'refused'
    if (outcome.kind === 'accepted') {
      this.pause.reset()
      this.requestsMax = Math.min(REQUESTS_MAX, this.requestsMax + 1)
      this.repeatsLeft = REPEATS_MAX
      lane.backoff.reset()
      this.host.settled(event)
      this.settled(event.id)
    } else if (outcome.kind === 'gone') {
      this.isGone = true
    } else {
      const askedMs = Math.min(outcome.retryAfterMs, OFFERED_MS)
      lane.retryAtMs = nowMs + Math.max(askedMs, lane.backoff.nextMs())
      if (outcome.kind === 'failed') this.slowDown(nowMs + Math.max(askedMs, this.pause.nextMs()))
    }
    // Move the lane to the end, so that other lanes go first.
    this.lanes.delete(lane.key)
    if (lane.events.size > 0) this.lanes.set(lane.key, lane)
    this.send(nowMs)
  }

  /** Resumes delivery to a receiver that had responded with 410 Gone. */
  enable(): void {
    this.isGone = false
  }

  tick(nowMs: number): void {
    const limitMs = this.isLead ? OFFERED_MS : HELD_MS
    this.repeatsLeft = REPEATS_MAX
    for (const waiting of this.waiting.values()) {
      if (nowMs - waiting.heardMs >= limitMs) this.drop(waiting, 'expired')
    }
    this.send(nowMs)
  }

  private get isLead(): boolean {
    return this.leadsFromMs !== Number.POSITIVE_INFINITY
  }

  private send(nowMs: number): void {
    if (nowMs < this.leadsFromMs) return
    if (this.isGone) return this.dropAll()
    if (nowMs < this.pausedUntilMs) return
    for (const lane of this.lanes.values()) {
      if (this.requests.size >= this.requestsMax) return
      if (lane.isMixed) sortLane(lane)
      const [first] = lane.events.values()
      if (first === undefined || lane.isSending || nowMs < lane.retryAtMs) continue
      if (lane.isRefused && this.repeatsLeft-- <= 0) continue
      lane.isSending = true
      this.requests.set(first.event.id, lane)
      this.host.send(first.event)
    }
  }

  private isNew({ id }: PikoEvent): boolean {
    return !this.waiting.has(id) && !this.done.has(id)
  }

  private append(waiting: Waiting): void {
    const { event, lane } = waiting
    if (serialOf(event) < (lane.serials.get(event.nodeId) ?? 0)) lane.isMixed = true
    else lane.serials.set(event.nodeId, serialOf(event))
    lane.events.set(event.id, waiting)
    this.waiting.set(event.id, waiting)
    this.host.changed?.()
  }

  private trim(): void {
    for (const oldest of this.waiting.values()) {
      if (this.waiting.size <= WAITING_MAX) return
      this.drop(oldest, 'full')
    }
  }

  private slowDown(untilMs: number): void {
    this.requestsMax = 1
    this.pausedUntilMs = Math.max(this.pausedUntilMs, untilMs)
  }

  private dropAll(): void {
    for (const waiting of this.waiting.values()) this.drop(waiting, 'gone')
  }

  private laneOf({ tenantId, subject }: PikoEvent): Lane {
    const key = `${tenantId}/${subject}`
    const known = this.lanes.get(key)
    if (known !== undefined) return known
    const backoff = new Backoff(EVENT_BACKOFF, this.random)
    const lane = {
      key,
      events: new Map(),
      serials: new Map(),
      isMixed: false,
      backoff,
      retryAtMs: 0,
      isSending: false,
      isRefused: false,
    }
    this.lanes.set(key, lane)
    return lane
  }

  private drop(waiting: Waiting, reason: DropReason): void {
    this.settled(waiting.event.id)
    if (!this.isLead) return
    this.host.dropped(waiting.event, reason)
    // No need to notify peers of an overflow, since their queues overflow in the same way.
    if (reason !== 'full') this.host.settled(waiting.event)
  }

  private remove(waiting: Waiting | undefined): void {
    if (waiting === undefined) return
    const { event, lane } = waiting
    this.waiting.delete(event.id)
    this.host.changed?.()
    lane.events.delete(event.id)
    // Keep a lane while its request is in flight, because the subject's next event must wait for
    // it.
    if (lane.events.size === 0 && !lane.isSending) this.lanes.delete(lane.key)
  }
}

function sortLane(lane: Lane): void {
  const sorted = inOrderOfNodes([...lane.events.values()], ({ event }) => event)
  lane.events.clear()
  for (const waiting of sorted) lane.events.set(waiting.event.id, waiting)
  lane.isMixed = false
}
