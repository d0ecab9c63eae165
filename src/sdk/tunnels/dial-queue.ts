import { OverloadDetector } from '../../yamux/overload-detector.ts'

/** Maximum concurrent dials per server. Any more would only queue at the server and time out. */
export const DIALS_MAX = 64

/** A dial that takes longer releases its slot, so that one hung node does not block all dials. */
export const SLOT_TIMEOUT_MS = 2_000

/** A tunnel that is queued for a dial slot. */
export interface QueuedDial {
  /** Dials. Resolves with false if the dial failed without reaching a node. Never rejects. */
  dial(): Promise<boolean>
}

/** The dial queue for one server. */
interface ServerQueue {
  /** FIFO queues: `first` for listeners with no open tunnel, `additional` for the rest. */
  readonly first: Set<QueuedDial>
  readonly additional: Set<QueuedDial>
  inFlight: number
  /**
   * Releases the slots of dials that reached no node, held until SLOT_TIMEOUT_MS or until one does.
   */
  readonly failedSlots: Set<() => void>
  /** Set while additional tunnels are paused. */
  pauseTimer: NodeJS.Timeout | undefined
}

/**
 * Limits how many of a process's tunnels dial at once. Thousands of concurrent dials would starve
 * the existing tunnels, and nodes would be answering dials that had long since timed out.
 *
 *     first tunnels ───────┐
 *                          ├──▶ DIALS_MAX in flight per server
 *     additional tunnels ──┘    only if no first tunnel is queued and no node has asked for a pause
 */
export class DialQueue {
  /** Tells the tunnels' keep-alives that the process is overloaded, while many dials are queued. */
  readonly overload = new OverloadDetector()
  private readonly queues = new Map<string, ServerQueue>()

  /**
   * Queues a tunnel, which dials immediately if a slot is free. A queued tunnel may change queues.
   */
  add(origin: string, tunnel: QueuedDial, isFirst: boolean): void {
    const queue = this.getQueue(origin)
    queue[isFirst ? 'additional' : 'first'].delete(tunnel)
    queue[isFirst ? 'first' : 'additional'].add(tunnel)
    this.dispatch(origin, queue)
  }

  /** Removes a tunnel from the queue. */
  delete(origin: string, tunnel: QueuedDial): void {
    const queue = this.queues.get(origin)
    queue?.first.delete(tunnel)
    queue?.additional.delete(tunnel)
  }

  /** Pauses additional tunnels because a node is busy. Does not extend a pause in progress. */
  pauseAdditional(origin: string, pauseMs: number): void {
    const queue = this.getQueue(origin)
    queue.pauseTimer ??= setTimeout(() => {
      queue.pauseTimer = undefined
      this.dispatch(origin, queue)
    }, pauseMs).unref()
  }

  private getQueue(origin: string): ServerQueue {
    const existing = this.queues.get(origin)
    if (existing !== undefined) return existing
    const queue: ServerQueue = {
      first: new Set(),
      additional: new Set(),
      inFlight: 0,
      failedSlots: new Set(),
      pauseTimer: undefined,
    }
    this.queues.set(origin, queue)
    return queue
  }

  private dispatch(origin: string, queue: ServerQueue): void {
    while (queue.inFlight < DIALS_MAX) {
      const candidates =
        queue.first.size > 0 || queue.pauseTimer !== undefined ? queue.first : queue.additional
      const [tunnel] = candidates
      if (tunnel === undefined) break
      candidates.delete(tunnel)
      this.startDial(origin, queue, tunnel)
    }
    if (queue.first.size + queue.additional.size >= DIALS_MAX)
      this.overload.markOverloaded(performance.now())
    if (queue.inFlight === 0 && queue.pauseTimer === undefined) this.queues.delete(origin)
  }

  private startDial(origin: string, queue: ServerQueue, tunnel: QueuedDial): void {
    let hasSlot = true
    const releaseSlot = (): void => {
      if (!hasSlot) return
      hasSlot = false
      clearTimeout(slotTimer)
      queue.failedSlots.delete(releaseSlot)
      queue.inFlight -= 1
      this.dispatch(origin, queue)
    }
    const slotTimer = setTimeout(releaseSlot, SLOT_TIMEOUT_MS).unref()
    queue.inFlight += 1
    const onDialDone = (hasReachedNode: boolean): void => {
      if (hasSlot) queue.failedSlots.add(releaseSlot)
      if (hasReachedNode) for (const release of queue.failedSlots) release()
    }
    void tunnel.dial().then(onDialDone)
  }
}
