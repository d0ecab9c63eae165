import { assert } from '../../../std/assert.ts'
import { Backoff } from '../../../std/backoff.ts'
import { BoundedSet } from '../../../std/bounded-map.ts'
import type { Random } from '../../../std/prng.ts'
import { serialOf, type PikoEvent } from '../../events/event.ts'
import { inOrderOfNodes, interleave } from '../../events/interleave.ts'

/** Events that wait for one receiver; the oldest ones are dropped beyond it. */
const WAITING_MAX = 10_000

/**
 * How long the sender holds an event that the receiver does not accept. This is running time: the
 * date of an event is never compared with a clock, since either may be wrong by years.
 */
const OFFERED_MS = 3_600_000

/** The other nodes wait longer, so that the sender reports the loss even if it heard last. */
const HELD_MS = 2 * OFFERED_MS

/** Requests to a receiver at once. */
const REQUESTS_MAX = 8

/** How long a node waits before it goes on in place of another one, whose last requests may end. */
const TAKE_OVER_MS = 2_000

/** The delays between the attempts to send one event. */
const EVENT_BACKOFF = { minMs: 1_000, maxMs: 60_000, jitter: 0.2 }

/** After a failed request, the receiver gets no other one for so long. */
const RECEIVER_BACKOFF = { minMs: 500, maxMs: 10_000, jitter: 0.2 }

/** Refused events that are sent again in one tick: a receiver may refuse thousands. */
const REPEATS_MAX = 8

/** How a request ended. `retryAfterMs` is the delay that the receiver asked for, or 0. */
export type Outcome =
  | { readonly kind: 'accepted' }
  /** The receiver wants no more events. */
  | { readonly kind: 'gone' }
  /** `refused`: the receiver works, and objects to this event. `failed`: it does not work. */
  | { readonly kind: 'refused' | 'failed'; readonly retryAfterMs: number }

export type DropReason = 'expired' | 'full' | 'gone'

/** What the queue asks for. */
export interface WebhookQueueHost {
  /** Sends the event; `completed` has to follow. */
  send(event: PikoEvent): void
  /** The receiver has the event, or will never get it: other nodes can forget it. */
  settled(event: PikoEvent): void
  /** The events that wait have changed. */
  changed?(): void
  /** The receiver never gets the event. */
  dropped(event: PikoEvent, reason: DropReason): void
}

interface Waiting {
  readonly event: PikoEvent
  readonly lane: Lane
  readonly heardMs: number
}

/** The events of one subject, in order. Only the first one is sent. */
interface Lane {
  readonly key: string
  readonly events: Map<string, Waiting>
  /** The highest serial of each node. */
  readonly serials: Map<string, number>
  /** An event came after a later one of its node. */
  isMixed: boolean
  readonly backoff: Backoff
  retryAtMs: number
  isSending: boolean
  /** The receiver refused the last request. */
  isRefused: boolean
}

/**
 * Decides which event a receiver gets when. All nodes hold the events; the one that leads sends:
 *
 *     lanes   shop  [ online ][ offline ][ online ]     one request at a time: the order stays
 *             wiki  [ offline ]                         other subjects do not wait for it
 *
 * After a failure the receiver gets one request at a time, until it accepts events again. A
 * refusal delays its own lane only.
 */
export class WebhookQueue {
  private readonly host: WebhookQueueHost
  private readonly random: Random
  /** Oldest first. */
  private readonly waiting = new Map<string, Waiting>()
  /** Those that failed last are at the end. */
  private readonly lanes = new Map<string, Lane>()
  /** Ids that were sent or given up, here or elsewhere. Other nodes may still offer the events. */
  private readonly done = new BoundedSet<string>(WAITING_MAX)
  private readonly pause: Backoff
  private leadsFromMs = Number.POSITIVE_INFINITY
  private pausedUntilMs = 0
  /** Events that are being sent, by id. */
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

  /** The events that the receiver has not got, oldest first. */
  *events(): Generator<PikoEvent> {
    for (const { event } of this.waiting.values()) yield event
  }

  /** The ids of the last events that wait no more. */
  settledIds(): Iterable<string> {
    return this.done.values()
  }

  add(event: PikoEvent, nowMs: number): void {
    if (!this.isNew(event)) return
    this.append({ event, lane: this.laneOf(event), heardMs: nowMs })
    this.trim()
    this.send(nowMs)
  }

  /** Adds events that waited elsewhere, at their places in time. */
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

  /** The event was sent, or given up. */
  settled(id: string): void {
    this.done.add(id)
    this.remove(this.waiting.get(id))
  }

  /** Whether this node sends; called whenever that may have changed. */
  lead(isLead: boolean, nowMs: number): void {
    if (isLead === this.isLead) return
    this.leadsFromMs = isLead ? nowMs + TAKE_OVER_MS : Number.POSITIVE_INFINITY
  }

  /** A request has ended. */
  completed(event: PikoEvent, outcome: Outcome, nowMs: number): void {
    const lane = this.requests.get(event.id)
    assert(lane !== undefined, 'a request ends once')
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
    // To the end: others have their turn first.
    this.lanes.delete(lane.key)
    if (lane.events.size > 0) this.lanes.set(lane.key, lane)
    this.send(nowMs)
  }

  /** A receiver that wanted no more events gets them again. */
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
    // The queues of the other nodes overflow by themselves.
    if (reason !== 'full') this.host.settled(waiting.event)
  }

  private remove(waiting: Waiting | undefined): void {
    if (waiting === undefined) return
    const { event, lane } = waiting
    this.waiting.delete(event.id)
    this.host.changed?.()
    lane.events.delete(event.id)
    // A lane with a request stays: the next event of the subject has to wait for it.
    if (lane.events.size === 0 && !lane.isSending) this.lanes.delete(lane.key)
  }
}

function sortLane(lane: Lane): void {
  const sorted = inOrderOfNodes([...lane.events.values()], ({ event }) => event)
  lane.events.clear()
  for (const waiting of sorted) lane.events.set(waiting.event.id, waiting)
  lane.isMixed = false
}
