import { Socket } from 'node:net'
import { FairQueue } from '#std/fair-queue.ts'
import { type ServiceDialer, SocketDialer } from '../socket/socket-dialer.ts'

export interface ConnectionLimitOptions {
  /** Unlimited by default. */
  readonly connectionsMax?: number | undefined
  readonly dialer?: ServiceDialer | undefined
  readonly beforeDial?: () => void
  /** Closes one idle connection, if there is one, to free a slot. */
  readonly closeIdle?: () => void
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

interface Slot {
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
  private readonly slots = new Set<Slot>()
  /** Each entry belongs to a request or a probe, so the request limits bound this queue. */
  private readonly queue = new FairQueue<Slot>(Number.POSITIVE_INFINITY)
  /** The request whose turn it is. It has left the queue. */
  private next: Slot | undefined
  private isServeScheduled = false

  constructor(options: ConnectionLimitOptions = {}) {
    this.options = options
    this.dialer = options.dialer ?? new SocketDialer()
  }

  get hasWaiters(): boolean {
    return this.next !== undefined || this.queue.size > 0
  }

  /** Whether any connection is established, and neither side has closed it. */
  get hasOpenConnection(): boolean {
    for (const { socket } of this.slots) if (socket?.readable === true) return true
    return false
  }

  /**
   * Starts the request once it has a slot, which may be synchronously. Returns a function that
   * cancels it. Begin a connect timeout in `start`, or a busy service would appear unreachable.
   */
  reserve(request: SlotRequest): () => void {
    const { client = '' } = request
    const slot: Slot = { request }
    if (this.hasWaiters || this.isFull) this.queue.add(client, slot)
    else this.occupy(slot)
    this.wake()
    return () => {
      this.queue.remove(client, slot)
      if (this.next === slot) this.next = undefined
      slot.cancel?.()
      this.releaseUnlessOpen(slot)
    }
  }

  readonly dial: ServiceDialer['dial'] = (target, options, done) =>
    this.reserve({ start: (dialer) => dialer.dial(target, options, done) })

  /**
   * Serves waiting requests. Call it when a connection becomes idle. It acts asynchronously, because
   * the connection is still closed if extra bytes follow its response.
   */
  wake(): void {
    if (!this.hasWaiters || this.isServeScheduled) return
    this.isServeScheduled = true
    setImmediate(() => this.serveWaiters())
  }

  private get isFull(): boolean {
    return this.slots.size >= (this.options.connectionsMax ?? Number.POSITIVE_INFINITY)
  }

  private serveWaiters(): void {
    this.isServeScheduled = false
    while ((this.next ??= this.queue.next()) !== undefined) {
      const slot = this.next
      const isServed = slot.request.tryReuse?.() === true
      if (!isServed && this.isFull) return this.options.closeIdle?.()
      this.next = undefined
      if (!isServed) this.occupy(slot)
    }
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
    this.slots.delete(slot)
    this.wake()
  }
}
