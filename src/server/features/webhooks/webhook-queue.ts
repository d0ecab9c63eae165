import { assert } from '../../../std/assert.ts'
import { Backoff } from '../../../std/backoff.ts'
import { BoundedSet } from '../../../std/bounded-map.ts'
import type { Random } from '../../../std/prng.ts'
import { getSerial, type PikoEvent } from '../../events/event.ts'
import { sortPerNode, interleave } from '../../events/interleave.ts'

/** The maximum number of queued events per receiver. Beyond it, the oldest are dropped. */
const QUEUE_MAX = 10_000

/**
 * How long the leader keeps retrying an event. Measured on a monotonic clock from when the event
 * was queued, because the event's timestamp or the wall clock may be wrong.
 */
const DELIVERY_TTL_MS = 3_600_000

/**
 * How long follower nodes keep an event. Longer than the leader's TTL, so that the leader is the
 * node that reports the drop, even if it received the event last.
 */
const FOLLOWER_TTL_MS = 2 * DELIVERY_TTL_MS

/** The maximum number of concurrent requests per receiver. */
const REQUESTS_MAX = 8

/**
 * How long a new leader waits before sending, so that the previous leader's in-flight requests can
 * finish.
 */
const TAKEOVER_DELAY_MS = 2_000

/** The backoff between delivery attempts for one event. */
const EVENT_BACKOFF = { minMs: 1_000, maxMs: 60_000, jitter: 0.2 }

/** The backoff for the whole receiver after a failed request. */
const RECEIVER_BACKOFF = { minMs: 500, maxMs: 10_000, jitter: 0.2 }

/**
 * The maximum number of rejected events that are retried per timer tick, since a receiver may
 * reject thousands.
 */
const RETRIES_PER_TICK_MAX = 8

/** The result of a delivery attempt. `retryAfterMs` is the receiver's Retry-After delay, or 0. */
export type DeliveryOutcome =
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
  /**
   * Sends the event. The implementation must report the result by calling
   * `WebhookQueue.onDeliveryResult`.
   */
  send(event: PikoEvent): void
  /** Called when the event has been delivered or abandoned, so that peers can drop it too. */
  settled(event: PikoEvent): void
  /** Called when the queued events have changed. */
  changed?(): void
  /** Called when an event is abandoned without being delivered. */
  dropped(event: PikoEvent, reason: DropReason): void
}

interface QueuedEvent {
  readonly event: PikoEvent
  readonly lane: Lane
  readonly receivedMs: number
}

/**
 * The FIFO queue of events for one subject (such as a node or an endpoint). Only the first event is
 * in flight at any time.
 */
interface Lane {
  readonly key: string
  readonly events: Map<string, QueuedEvent>
  /** The highest event serial number seen from each node. */
  readonly serials: Map<string, number>
  /** True if events from the same node arrived out of order, so that the queue needs sorting. */
  needsSort: boolean
  readonly backoff: Backoff
  retryAtMs: number
  isSending: boolean
  /** Whether the receiver rejected the last request. */
  isRefused: boolean
}

/**
 * Schedules the delivery of events to one webhook receiver. All nodes queue the events, but only
 * the leader sends them. Each subject has its own queue:
 *
 *     shop  [ online ][ offline ][ online ]     one request at a time, preserving order
 *     wiki  [ offline ]                         other subjects are not blocked
 *
 * After a failure, the receiver gets one request at a time until it accepts events again. A
 * rejected event delays only the events of its own subject.
 */
export class WebhookQueue {
  private readonly host: WebhookQueueHost
  private readonly random: Random
  /** The queued events by ID, oldest first. */
  private readonly queued = new Map<string, QueuedEvent>()
  /** The per-subject queues in round-robin order: the most recently tried come last. */
  private readonly lanes = new Map<string, Lane>()
  /**
   * The IDs of events that were delivered or dropped on any node. Used to ignore those events if a
   * peer sends them again.
   */
  private readonly settledEventIds = new BoundedSet<string>(QUEUE_MAX)
  private readonly receiverBackoff: Backoff
  private leaderFromMs = Number.POSITIVE_INFINITY
  private pausedUntilMs = 0
  /** Maps the ID of each in-flight event to its subject's queue. */
  private readonly inFlight = new Map<string, Lane>()
  private concurrencyLimit = REQUESTS_MAX
  private retriesLeft = RETRIES_PER_TICK_MAX
  private isGone = false

  constructor(host: WebhookQueueHost, random: Random) {
    this.host = host
    this.random = random
    this.receiverBackoff = new Backoff(RECEIVER_BACKOFF, random)
  }

  get size(): number {
    return this.queued.size
  }

  /** Yields the undelivered events, oldest first. */
  *events(): Generator<PikoEvent> {
    for (const { event } of this.queued.values()) yield event
  }

  /** Returns the IDs of the most recently delivered or abandoned events. */
  settledIds(): Iterable<string> {
    return this.settledEventIds.values()
  }

  add(event: PikoEvent, nowMs: number): void {
    if (!this.isNew(event)) return
    this.append({ event, lane: this.getOrCreateLane(event), receivedMs: nowMs })
    this.trim()
    this.send(nowMs)
  }

  /** Inserts events from a peer's queue or from disk, in timestamp order. */
  addMissed(events: readonly PikoEvent[], nowMs: number): void {
    const missed = events
      .filter((event) => this.isNew(event))
      .map((event) => ({ event, lane: this.getOrCreateLane(event), receivedMs: nowMs }))
    if (missed.length === 0) return
    const merged = interleave([...this.queued.values()], missed, ({ event }) => event.timeMs)
    this.queued.clear()
    for (const { events: laneEvents } of this.lanes.values()) laneEvents.clear()
    for (const queued of merged) this.append(queued)
    this.trim()
  }

  /** Marks an event as delivered or abandoned. */
  settled(id: string): void {
    this.settledEventIds.add(id)
    this.remove(this.queued.get(id))
  }

  /** Sets whether this node is the leader. Call it whenever that may have changed. */
  setLeader(isLeader: boolean, nowMs: number): void {
    if (isLeader === this.isLeader) return
    this.leaderFromMs = isLeader ? nowMs + TAKEOVER_DELAY_MS : Number.POSITIVE_INFINITY
  }

  /** Handles the result of a delivery attempt. */
  completed(event: PikoEvent, outcome: DeliveryOutcome, nowMs: number): void {
    const lane = this.inFlight.get(event.id)
    assert(lane !== undefined, 'a delivery must complete only once')
    this.inFlight.delete(event.id)
    lane.isSending = false
    lane.isRefused = outcome.kind === 'refused'
    if (outcome.kind === 'accepted') {
      this.receiverBackoff.reset()
      this.concurrencyLimit = Math.min(REQUESTS_MAX, this.concurrencyLimit + 1)
      this.retriesLeft = RETRIES_PER_TICK_MAX
      lane.backoff.reset()
      this.host.settled(event)
      this.settled(event.id)
    } else if (outcome.kind === 'gone') {
      this.isGone = true
    } else {
      const requestedDelayMs = Math.min(outcome.retryAfterMs, DELIVERY_TTL_MS)
      lane.retryAtMs = nowMs + Math.max(requestedDelayMs, lane.backoff.nextMs())
      if (outcome.kind === 'failed')
        this.slowDown(nowMs + Math.max(requestedDelayMs, this.receiverBackoff.nextMs()))
    }
    // Move this subject's queue to the end of the round-robin order.
    this.lanes.delete(lane.key)
    if (lane.events.size > 0) this.lanes.set(lane.key, lane)
    this.send(nowMs)
  }

  /** Resumes delivery to a receiver that had responded with 410 Gone. */
  enable(): void {
    this.isGone = false
  }

  tick(nowMs: number): void {
    const limitMs = this.isLeader ? DELIVERY_TTL_MS : FOLLOWER_TTL_MS
    this.retriesLeft = RETRIES_PER_TICK_MAX
    for (const queued of this.queued.values()) {
      if (nowMs - queued.receivedMs >= limitMs) this.drop(queued, 'expired')
    }
    this.send(nowMs)
  }

  private get isLeader(): boolean {
    return this.leaderFromMs !== Number.POSITIVE_INFINITY
  }

  private send(nowMs: number): void {
    if (nowMs < this.leaderFromMs) return
    if (this.isGone) return this.dropAll()
    if (nowMs < this.pausedUntilMs) return
    for (const lane of this.lanes.values()) {
      if (this.inFlight.size >= this.concurrencyLimit) return
      if (lane.needsSort) sortLane(lane)
      const [first] = lane.events.values()
      if (first === undefined || lane.isSending || nowMs < lane.retryAtMs) continue
      if (lane.isRefused && this.retriesLeft-- <= 0) continue
      lane.isSending = true
      this.inFlight.set(first.event.id, lane)
      this.host.send(first.event)
    }
  }

  private isNew({ id }: PikoEvent): boolean {
    return !this.queued.has(id) && !this.settledEventIds.has(id)
  }

  private append(queued: QueuedEvent): void {
    const { event, lane } = queued
    if (getSerial(event) < (lane.serials.get(event.nodeId) ?? 0)) lane.needsSort = true
    else lane.serials.set(event.nodeId, getSerial(event))
    lane.events.set(event.id, queued)
    this.queued.set(event.id, queued)
    this.host.changed?.()
  }

  private trim(): void {
    for (const oldest of this.queued.values()) {
      if (this.queued.size <= QUEUE_MAX) return
      this.drop(oldest, 'full')
    }
  }

  private slowDown(untilMs: number): void {
    this.concurrencyLimit = 1
    this.pausedUntilMs = Math.max(this.pausedUntilMs, untilMs)
  }

  private dropAll(): void {
    for (const queued of this.queued.values()) this.drop(queued, 'gone')
  }

  private getOrCreateLane({ tenantId, subject }: PikoEvent): Lane {
    const key = `${tenantId}/${subject}`
    const existing = this.lanes.get(key)
    if (existing !== undefined) return existing
    const backoff = new Backoff(EVENT_BACKOFF, this.random)
    const lane = {
      key,
      events: new Map(),
      serials: new Map(),
      needsSort: false,
      backoff,
      retryAtMs: 0,
      isSending: false,
      isRefused: false,
    }
    this.lanes.set(key, lane)
    return lane
  }

  private drop(queued: QueuedEvent, reason: DropReason): void {
    this.settled(queued.event.id)
    if (!this.isLeader) return
    this.host.dropped(queued.event, reason)
    // No need to notify peers of an overflow, since their queues overflow in the same way.
    if (reason !== 'full') this.host.settled(queued.event)
  }

  private remove(queued: QueuedEvent | undefined): void {
    if (queued === undefined) return
    const { event, lane } = queued
    this.queued.delete(event.id)
    this.host.changed?.()
    lane.events.delete(event.id)
    // Keep an empty subject queue while its request is in flight, so that the subject's next event
    // waits for that request.
    if (lane.events.size === 0 && !lane.isSending) this.lanes.delete(lane.key)
  }
}

function sortLane(lane: Lane): void {
  const sorted = sortPerNode([...lane.events.values()], ({ event }) => event)
  lane.events.clear()
  for (const queued of sorted) lane.events.set(queued.event.id, queued)
  lane.needsSort = false
}
