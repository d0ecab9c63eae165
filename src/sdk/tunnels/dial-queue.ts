import { OverloadDetector } from '#core/yamux/overload-detector.ts'

/**
 * Maximum number of concurrent dials per server. Additional dials would only queue at the server
 * and time out.
 */
export const CONCURRENT_DIALS_MAX = 64

/**
 * How long a dial may occupy a concurrency slot. The limit prevents one hung node from blocking all
 * dials.
 */
export const SLOT_TIMEOUT_MS = 2_000

/**
 * Once all slots are taken, dials resume when half are free, or this long after the first is. A
 * batch costs agents and nodes less CPU time than one dial per freed slot.
 */
export const REFILL_DELAY_MS = 200

/** A tunnel that is queued for a dial slot. */
export interface QueuedDial {
  /**
   * Makes one connection attempt. Resolves with false if it failed without reaching a node. Never
   * rejects.
   */
  dial(): Promise<boolean>
  /** Called if the dial loses its slot after SLOT_TIMEOUT_MS without having reached a node. */
  onDialStalled?(): void
}

/** The dial queue for one server. */
interface ServerQueue {
  /**
   * FIFO queues. `first` holds the dials of listeners that have no open tunnel, and has priority.
   * `additional` holds the dials of listeners that already have one.
   */
  readonly first: Set<QueuedDial>
  readonly additional: Set<QueuedDial>
  inFlightCount: number
  /**
   * Functions that release the slots of failed dials. A dial that reached no node keeps its slot
   * until SLOT_TIMEOUT_MS elapses or another dial reaches a node.
   */
  readonly failedSlotReleases: Set<() => void>
  /** Set while dials are paused for listeners that already have a tunnel. */
  pauseTimer: NodeJS.Timeout | undefined
  /** Set while free slots are being collected for the next batch. */
  refillTimer: NodeJS.Timeout | undefined
}

/**
 * Limits how many of a process's tunnels dial at once. Thousands of concurrent dials would starve
 * the existing tunnels, and nodes would be answering dials that had already timed out. A listener's
 * "first tunnel" is one that it dials while it has no open tunnel. These dials have priority.
 *
 *     first tunnels ───────┐
 *                          ├──▶ CONCURRENT_DIALS_MAX in flight per server
 *     additional tunnels ──┘    only if no first tunnel is queued and no node has asked for a pause
 */
export class DialQueue {
  /**
   * Marks the process as overloaded while many dials are queued. The tunnels' keep-alive checks use
   * this to avoid mistaking local delays for an unresponsive node.
   */
  readonly overload = new OverloadDetector()
  /** The process's tunnels that are keeping duplicate sessions open. See RetiredSessions. */
  readonly duplicateHolders = new Set<object>()
  private readonly queues = new Map<string, ServerQueue>()

  /**
   * Queues a tunnel's dial, which starts at once unless the queue is busy. `isFirst` gives it
   * priority, and means that its listener has no open tunnel. Adding a queued tunnel again updates
   * its priority.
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

  /**
   * Pauses dials for listeners that already have a tunnel, because a node is busy. Does not extend
   * a pause in progress.
   */
  pauseAdditionalDials(origin: string, pauseMs: number): void {
    const queue = this.getQueue(origin)
    queue.pauseTimer ??= setTimeout(() => {
      queue.pauseTimer = undefined
      this.dispatch(origin, queue)
    }, pauseMs).unref()
  }

  private getQueue(origin: string): ServerQueue {
    const existingQueue = this.queues.get(origin)
    if (existingQueue !== undefined) return existingQueue
    const queue: ServerQueue = {
      first: new Set(),
      additional: new Set(),
      inFlightCount: 0,
      failedSlotReleases: new Set(),
      pauseTimer: undefined,
      refillTimer: undefined,
    }
    this.queues.set(origin, queue)
    return queue
  }

  private dispatch(origin: string, queue: ServerQueue): void {
    while (queue.refillTimer === undefined && queue.inFlightCount < CONCURRENT_DIALS_MAX) {
      const candidates =
        queue.first.size > 0 || queue.pauseTimer !== undefined ? queue.first : queue.additional
      const [tunnel] = candidates
      if (tunnel === undefined) break
      candidates.delete(tunnel)
      this.startDial(origin, queue, tunnel)
    }
    if (queue.first.size + queue.additional.size >= CONCURRENT_DIALS_MAX)
      this.overload.markOverloaded(performance.now())
    if (queue.inFlightCount === 0 && queue.pauseTimer === undefined) this.queues.delete(origin)
  }

  private onSlotReleased(origin: string, queue: ServerQueue): void {
    const refill = (): void => {
      clearTimeout(queue.refillTimer)
      queue.refillTimer = undefined
      this.dispatch(origin, queue)
    }
    if (queue.inFlightCount === CONCURRENT_DIALS_MAX)
      queue.refillTimer = setTimeout(refill, REFILL_DELAY_MS).unref()
    queue.inFlightCount -= 1
    if (queue.inFlightCount <= CONCURRENT_DIALS_MAX / 2) refill()
  }

  private startDial(origin: string, queue: ServerQueue, tunnel: QueuedDial): void {
    let hasSlot = true
    const releaseSlot = (): void => {
      if (!hasSlot) return
      hasSlot = false
      clearTimeout(slotTimer)
      queue.failedSlotReleases.delete(releaseSlot)
      this.onSlotReleased(origin, queue)
    }
    const slotTimer = setTimeout(() => {
      releaseSlot()
      tunnel.onDialStalled?.()
    }, SLOT_TIMEOUT_MS).unref()
    queue.inFlightCount += 1
    const onDialDone = (hasReachedNode: boolean): void => {
      if (hasSlot) queue.failedSlotReleases.add(releaseSlot)
      if (hasReachedNode) for (const release of queue.failedSlotReleases) release()
    }
    void tunnel.dial().then(onDialDone)
  }
}
