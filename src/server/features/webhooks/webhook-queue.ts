import { assert } from '#std/assert.ts'
import { Backoff } from '#std/backoff.ts'
import { BoundedSet } from '#std/bounded-map.ts'
import type { Random } from '#std/prng.ts'
import { getSequenceNumber, type PikoEvent } from '../../base/events/event.ts'
import { sortPerNode, interleave } from '../../base/events/interleave.ts'

/** The maximum number of queued events per receiver. Beyond it, the oldest are dropped. */
const QUEUE_LENGTH_MAX = 10_000

/**
 * How long the leader keeps retrying an event. Measured on a monotonic clock from when the event
 * was queued, because the event's timestamp or the wall clock may be wrong.
 */
const DELIVERY_TTL_MS = 3_600_000

/**
 * How long follower nodes keep an event. Longer than the leader's TTL, so that an undeliverable
 * event expires on the leader first and the leader reports the drop.
 */
const FOLLOWER_TTL_MS = 2 * DELIVERY_TTL_MS

/** The maximum number of concurrent requests per receiver. */
const REQUESTS_MAX = 8

/**
 * How long a new leader waits before sending, so that the previous leader's in-flight requests can
 * finish.
 */
const TAKEOVER_DELAY_MS = 2_000

/** How long delivery waits for an event to become durable, in case a disk or a peer hangs. */
const DURABILITY_TIMEOUT_MS = 3_000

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
export interface WebhookQueueCallbacks {
  /**
   * Sends the event. The implementation must report the result by calling
   * `WebhookQueue.onDeliveryResult`.
   */
  send(event: PikoEvent): void
  /** False while delivery should wait for the event to be saved or replicated. */
  isDurable(event: PikoEvent): boolean
  /** Called when the event has been delivered or abandoned, so that peers can drop it too. */
  onSettled(event: PikoEvent): void
  /** Called when the queued events have changed. */
  onQueueChanged?(): void
  /** Called when an event is abandoned without being delivered. */
  onDropped(event: PikoEvent, reason: DropReason): void
}

interface QueuedEvent {
  readonly event: PikoEvent
  readonly subjectQueue: SubjectQueue
  readonly receivedAtMs: number
}

/**
 * The FIFO queue of events for one subject (such as a node or an endpoint). Only the first event is
 * in flight at any time.
 */
interface SubjectQueue {
  readonly key: string
  readonly events: Map<string, QueuedEvent>
  /** The highest event serial number seen from each node. */
  readonly highestSerialByNode: Map<string, number>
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
  private readonly callbacks: WebhookQueueCallbacks
  private readonly random: Random
  /** The queued events by ID, oldest first. */
  private readonly queuedEvents = new Map<string, QueuedEvent>()
  /** The per-subject queues in round-robin order: the most recently tried come last. */
  private readonly subjectQueues = new Map<string, SubjectQueue>()
  /**
   * The IDs of events that were delivered or dropped on any node. Used to ignore those events if a
   * peer sends them again.
   */
  private readonly settledEventIds = new BoundedSet<string>(QUEUE_LENGTH_MAX)
  private readonly receiverBackoff: Backoff
  private leadershipStartsAtMs = Number.POSITIVE_INFINITY
  private pausedUntilMs = 0
  /** Maps the ID of each in-flight event to its subject's queue. */
  private readonly inFlight = new Map<string, SubjectQueue>()
  private concurrencyLimit = REQUESTS_MAX
  private retriesLeft = RETRIES_PER_TICK_MAX
  private isDisabled = false

  constructor(callbacks: WebhookQueueCallbacks, random: Random) {
    this.callbacks = callbacks
    this.random = random
    this.receiverBackoff = new Backoff(RECEIVER_BACKOFF, random)
  }

  get size(): number {
    return this.queuedEvents.size
  }

  /** Yields the undelivered events, oldest first. */
  *events(): Generator<PikoEvent> {
    for (const { event } of this.queuedEvents.values()) yield event
  }

  /** Returns the IDs of the most recently delivered or abandoned events. */
  settledIds(): Iterable<string> {
    return this.settledEventIds.values()
  }

  add(event: PikoEvent, nowMs: number): void {
    if (!this.isNew(event)) return
    this.append({ event, subjectQueue: this.getOrCreateSubjectQueue(event), receivedAtMs: nowMs })
    this.trim()
    this.send(nowMs)
  }

  /** Inserts events from a peer's queue or from disk, in timestamp order. */
  addMissed(events: readonly PikoEvent[], nowMs: number): void {
    const missedEvents = events
      .filter((event) => this.isNew(event))
      .map((event) => ({
        event,
        subjectQueue: this.getOrCreateSubjectQueue(event),
        receivedAtMs: nowMs,
      }))
    if (missedEvents.length === 0) return
    const mergedEvents = interleave(
      [...this.queuedEvents.values()],
      missedEvents,
      ({ event }) => event.timeMs,
    )
    this.queuedEvents.clear()
    for (const { events: subjectEvents } of this.subjectQueues.values()) subjectEvents.clear()
    for (const queuedEvent of mergedEvents) this.append(queuedEvent)
    this.trim()
  }

  /** Marks an event as delivered or abandoned. */
  markSettled(id: string): void {
    this.settledEventIds.add(id)
    this.remove(this.queuedEvents.get(id))
  }

  /** Sets whether this node is the leader. Call it whenever that may have changed. */
  setLeader(isLeader: boolean, nowMs: number): void {
    if (isLeader === this.isLeader) return
    this.leadershipStartsAtMs = isLeader ? nowMs + TAKEOVER_DELAY_MS : Number.POSITIVE_INFINITY
  }

  /** Handles the result of a delivery attempt. */
  onDeliveryResult(event: PikoEvent, outcome: DeliveryOutcome, nowMs: number): void {
    const subjectQueue = this.inFlight.get(event.id)
    assert(subjectQueue !== undefined, 'a delivery must complete only once')
    this.inFlight.delete(event.id)
    subjectQueue.isSending = false
    subjectQueue.isRefused = outcome.kind === 'refused'
    if (outcome.kind === 'accepted') {
      this.receiverBackoff.reset()
      this.concurrencyLimit = Math.min(REQUESTS_MAX, this.concurrencyLimit + 1)
      this.retriesLeft = RETRIES_PER_TICK_MAX
      subjectQueue.backoff.reset()
      this.callbacks.onSettled(event)
      this.markSettled(event.id)
    } else if (outcome.kind === 'gone') {
      this.isDisabled = true
    } else {
      const requestedDelayMs = Math.min(outcome.retryAfterMs, DELIVERY_TTL_MS)
      subjectQueue.retryAtMs = nowMs + Math.max(requestedDelayMs, subjectQueue.backoff.nextMs())
      if (outcome.kind === 'failed')
        this.backOff(nowMs + Math.max(requestedDelayMs, this.receiverBackoff.nextMs()))
    }
    // Move this subject's queue to the end of the round-robin order.
    this.subjectQueues.delete(subjectQueue.key)
    if (subjectQueue.events.size > 0) this.subjectQueues.set(subjectQueue.key, subjectQueue)
    this.send(nowMs)
  }

  /** Resumes delivery to a receiver that had responded with 410 Gone. */
  enable(): void {
    this.isDisabled = false
  }

  tick(nowMs: number): void {
    const limitMs = this.isLeader ? DELIVERY_TTL_MS : FOLLOWER_TTL_MS
    this.retriesLeft = RETRIES_PER_TICK_MAX
    for (const queuedEvent of this.queuedEvents.values()) {
      if (nowMs - queuedEvent.receivedAtMs >= limitMs) this.drop(queuedEvent, 'expired')
    }
    this.send(nowMs)
  }

  private get isLeader(): boolean {
    return this.leadershipStartsAtMs !== Number.POSITIVE_INFINITY
  }

  private send(nowMs: number): void {
    if (nowMs < this.leadershipStartsAtMs) return
    if (this.isDisabled) return this.dropAll()
    if (nowMs < this.pausedUntilMs) return
    for (const subjectQueue of this.subjectQueues.values()) {
      if (this.inFlight.size >= this.concurrencyLimit) return
      if (subjectQueue.needsSort) sortSubjectQueue(subjectQueue)
      const [firstEvent] = subjectQueue.events.values()
      if (firstEvent === undefined || subjectQueue.isSending || nowMs < subjectQueue.retryAtMs)
        continue
      // Stop instead of skipping, so that a burst does not rescan all held events on each add.
      if (this.isHeld(firstEvent, nowMs)) return
      if (subjectQueue.isRefused && this.retriesLeft-- <= 0) continue
      subjectQueue.isSending = true
      this.inFlight.set(firstEvent.event.id, subjectQueue)
      this.callbacks.send(firstEvent.event)
    }
  }

  /** Whether to wait for the event to become durable. A queue that risks overflowing does not. */
  private isHeld({ event, receivedAtMs }: QueuedEvent, nowMs: number): boolean {
    const canWait = nowMs - receivedAtMs < DURABILITY_TIMEOUT_MS && this.size < QUEUE_LENGTH_MAX / 2
    return canWait && !this.callbacks.isDurable(event)
  }

  private isNew({ id }: PikoEvent): boolean {
    return !this.queuedEvents.has(id) && !this.settledEventIds.has(id)
  }

  private append(queuedEvent: QueuedEvent): void {
    const { event, subjectQueue } = queuedEvent
    if (getSequenceNumber(event) < (subjectQueue.highestSerialByNode.get(event.nodeId) ?? 0))
      subjectQueue.needsSort = true
    else subjectQueue.highestSerialByNode.set(event.nodeId, getSequenceNumber(event))
    subjectQueue.events.set(event.id, queuedEvent)
    this.queuedEvents.set(event.id, queuedEvent)
    this.callbacks.onQueueChanged?.()
  }

  private trim(): void {
    for (const oldestEvent of this.queuedEvents.values()) {
      if (this.queuedEvents.size <= QUEUE_LENGTH_MAX) return
      this.drop(oldestEvent, 'full')
    }
  }

  private backOff(untilMs: number): void {
    this.concurrencyLimit = 1
    this.pausedUntilMs = Math.max(this.pausedUntilMs, untilMs)
  }

  private dropAll(): void {
    for (const queuedEvent of this.queuedEvents.values()) this.drop(queuedEvent, 'gone')
  }

  private getOrCreateSubjectQueue({ tenantId, subject }: PikoEvent): SubjectQueue {
    const key = `${tenantId}/${subject}`
    const existingQueue = this.subjectQueues.get(key)
    if (existingQueue !== undefined) return existingQueue
    const backoff = new Backoff(EVENT_BACKOFF, this.random)
    const subjectQueue = {
      key,
      events: new Map(),
      highestSerialByNode: new Map(),
      needsSort: false,
      backoff,
      retryAtMs: 0,
      isSending: false,
      isRefused: false,
    }
    this.subjectQueues.set(key, subjectQueue)
    return subjectQueue
  }

  private drop(queuedEvent: QueuedEvent, reason: DropReason): void {
    this.markSettled(queuedEvent.event.id)
    if (!this.isLeader) return
    this.callbacks.onDropped(queuedEvent.event, reason)
    // No need to notify peers of an overflow, since their queues overflow in the same way.
    if (reason !== 'full') this.callbacks.onSettled(queuedEvent.event)
  }

  private remove(queuedEvent: QueuedEvent | undefined): void {
    if (queuedEvent === undefined) return
    const { event, subjectQueue } = queuedEvent
    this.queuedEvents.delete(event.id)
    this.callbacks.onQueueChanged?.()
    subjectQueue.events.delete(event.id)
    // Keep an empty subject queue while its request is in flight, so that the subject's next event
    // waits for that request.
    if (subjectQueue.events.size === 0 && !subjectQueue.isSending)
      this.subjectQueues.delete(subjectQueue.key)
  }
}

function sortSubjectQueue(subjectQueue: SubjectQueue): void {
  const sortedEvents = sortPerNode([...subjectQueue.events.values()], ({ event }) => event)
  subjectQueue.events.clear()
  for (const queuedEvent of sortedEvents) subjectQueue.events.set(queuedEvent.event.id, queuedEvent)
  subjectQueue.needsSort = false
}
