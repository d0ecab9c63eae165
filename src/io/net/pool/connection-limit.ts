import { Socket } from 'node:net'
import { FairQueue } from '#std/fair-queue.ts'
import { SlotSet, type SlotSetMember } from '../loop/slot-set.ts'
import { type ServiceDialer, SocketDialer } from '../socket/socket-dialer.ts'

export interface ConnectionLimitOptions {
  /** Unlimited by default. */
  readonly connectionsMax?: number | undefined
  /** The limits that count each other's connections, such as a listener's and its replacement's. */
  readonly group?: Set<ConnectionLimit> | undefined
  readonly dialer?: ServiceDialer | undefined
  readonly beforeDial?: () => void
  /** Closes one idle connection to free a slot. Returns false if there is none. */
  readonly closeIdle?: () => boolean
}

/** A request for a connection. */
export interface SlotRequest {
  /** The key in the fair queue. Requests without a key share one. */
  readonly client?: string | undefined
  /** Dials at most once, with this dialer. Returns a function that cancels the attempt. */
  readonly start: (dialer: ServiceDialer) => () => void
  /** Called at a queued request's turn. Returns true if it has found an open connection instead. */
  readonly tryReuse?: (() => boolean) | undefined
}

const BACKOFF_MS = 1_000

interface Slot extends SlotSetMember {
  readonly request: SlotRequest
  socket?: Socket
  cancel?: () => void
}

/**
 * Limits the connections to one service. A connection holds its slot from its dial until it closes,
 * whoever owns the socket by then. Further requests wait, and their clients take turns:
 *
 *     a: ▢▢▢▢ ─┐                  1. reuses an idle connection, or
 *     b: ▢ ────┴─▶ next request   2. dials in a free slot, or
 *                                 3. has an idle connection closed, and waits for its slot
 */
export class ConnectionLimit implements ServiceDialer {
  private readonly options: ConnectionLimitOptions
  private readonly dialer: ServiceDialer
  /** A limit is a member only while it has connections or waiting requests. */
  private readonly group: Set<ConnectionLimit>
  private readonly slots = new SlotSet<Slot>()
  /** Each entry belongs to a request or a probe, so the request limits bound this queue. */
  private readonly queue = new FairQueue<Slot>()
  /** The request whose turn it is. It has left the queue. */
  private next: Slot | undefined
  private isServeScheduled = false

  constructor(options: ConnectionLimitOptions = {}) {
    this.options = options
    this.group = options.group ?? new Set()
    this.dialer = options.dialer ?? new SocketDialer()
  }

  get hasWaiters(): boolean {
    return this.next !== undefined || this.queue.size > 0
  }

  /** Whether any connection is established, and neither side has closed it. */
  get hasOpenConnection(): boolean {
    return this.slots.toArray().some(({ socket }) => socket?.readable === true)
  }

  /**
   * Starts the request once it has a slot, which may be synchronously. Returns a function that
   * cancels it. Begin a connect timeout in `start`, or a busy service would appear unreachable.
   */
  reserve(request: SlotRequest): () => void {
    const { client = '' } = request
    const slot: Slot = { request, slot: 0 }
    this.group.add(this)
    const ticket = this.hasWaiters || this.isFull ? this.queue.add(client, slot) : undefined
    if (ticket === undefined) this.occupy(slot)
    this.wake()
    return () => {
      this.queue.remove(ticket)
      if (this.next === slot) this.next = undefined
      slot.cancel?.()
      this.releaseUnlessOpen(slot)
    }
  }

  readonly dial: ServiceDialer['dial'] = (target, options, done) =>
    this.reserve({ start: (dialer) => dialer.dial(target, options, done) })

  /**
   * Keeps a slot unused for a while, after the service has refused a connection beside open ones.
   * Otherwise every waiting request would dial in that slot, and fail too.
   */
  backOff(): void {
    if (this.options.connectionsMax === undefined) return
    const slot: Slot = { request: { start: () => () => {} }, slot: 0 }
    this.occupy(slot)
    setTimeout(() => this.releaseUnlessOpen(slot), BACKOFF_MS).unref()
  }

  /**
   * Serves waiting requests. Call it when a connection becomes idle. It acts asynchronously,
   * because the connection is still closed if extra bytes follow its response.
   */
  wake(): void {
    if (this.options.connectionsMax === undefined) return
    for (const limit of this.group) {
      if (!limit.hasWaiters || limit.isServeScheduled) continue
      limit.isServeScheduled = true
      setImmediate(() => limit.serveWaiters())
    }
  }

  get isFull(): boolean {
    let count = 0
    for (const { slots } of this.group) count += slots.size
    return count >= (this.options.connectionsMax ?? Number.POSITIVE_INFINITY)
  }

  private serveWaiters(): void {
    this.isServeScheduled = false
    while ((this.next ??= this.queue.next()) !== undefined) {
      const slot = this.next
      const isServed = slot.request.tryReuse?.() === true
      if (!isServed && this.isFull) return this.closeIdle()
      this.next = undefined
      if (!isServed) this.occupy(slot)
    }
  }

  private closeIdle(): void {
    for (const { options } of this.group) if (options.closeIdle?.() === true) return
  }

  private occupy(slot: Slot): void {
    const release = (): void => this.releaseUnlessOpen(slot)
    const dial: ServiceDialer['dial'] = (target, options, done) => {
      this.options.beforeDial?.()
      const cancelDial = this.dialer.dial(target, options, (outcome) => {
        if (outcome instanceof Socket) slot.socket = outcome.on('close', release)
        else release()
        done(outcome)
      })
      return () => {
        cancelDial()
        release()
      }
    }
    this.slots.add(slot)
    slot.cancel = slot.request.start({ dial })
  }

  private releaseUnlessOpen(slot: Slot): void {
    if (slot.socket?.destroyed === false) return
    this.slots.remove(slot)
    if (this.slots.size === 0 && !this.hasWaiters) this.options.group?.delete(this)
    this.wake()
  }
}
