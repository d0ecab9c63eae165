import { Strain } from '../../yamux/strain.ts'

/** Maximum concurrent dials per server. Any more would only queue at the server and time out. */
export const DIALS_MAX = 64

/** A dial that takes longer releases its slot, so that one hung node does not block all dials. */
export const PLACE_MS = 2_000

/** A tunnel that is queued for a dial slot. */
export interface QueuedDial {
  /** Dials. Resolves with false if the dial failed without reaching a node. Never rejects. */
  dial(): Promise<boolean>
}

/** The dial queue for one server. */
interface Lane {
  /** FIFO queues: `first` for listeners with no open tunnel, `additional` for the rest. */
  readonly first: Set<QueuedDial>
  readonly additional: Set<QueuedDial>
  inFlight: number
  /**
   * Releases the slots of dials that reached no node, held until SLOT_TIMEOUT_MS or until one does.
   */
  readonly failed: Set<() => void>
  /** Set while additional tunnels are paused. */
  pause: NodeJS.Timeout | undefined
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
  readonly strain = new Strain()
  private readonly lanes = new Map<string, Lane>()

  /**
   * Queues a tunnel, which dials immediately if a slot is free. A queued tunnel may change queues.
   */
  add(origin: string, tunnel: QueuedDial, isFirst: boolean): void {
    const lane = this.laneOf(origin)
    lane[isFirst ? 'additional' : 'first'].delete(tunnel)
    lane[isFirst ? 'first' : 'additional'].add(tunnel)
    this.advance(origin, lane)
  }

  /** Removes a tunnel from the queue. */
  delete(origin: string, tunnel: QueuedDial): void {
    const lane = this.lanes.get(origin)
    lane?.first.delete(tunnel)
    lane?.additional.delete(tunnel)
  }

  /** Pauses additional tunnels because a node is busy. Does not extend a pause in progress. */
  pauseFurther(origin: string, pauseMs: number): void {
    const lane = this.laneOf(origin)
    lane.pause ??= setTimeout(() => {
      lane.pause = undefined
      this.advance(origin, lane)
    }, pauseMs).unref()
  }

  private laneOf(origin: string): Lane {
    const known = this.lanes.get(origin)
    if (known !== undefined) return known
    const lane: Lane = {
      first: new Set(),
      additional: new Set(),
      inFlight: 0,
      failed: new Set(),
      pause: undefined,
    }
    this.lanes.set(origin, lane)
    return lane
  }

  private advance(origin: string, lane: Lane): void {
    while (lane.inFlight < DIALS_MAX) {
      const waiting = lane.first.size > 0 || lane.pause !== undefined ? lane.first : lane.additional
      const [tunnel] = waiting
      if (tunnel === undefined) break
      waiting.delete(tunnel)
      this.begin(origin, lane, tunnel)
    }
    if (lane.first.size + lane.additional.size >= DIALS_MAX) this.strain.note(performance.now())
    if (lane.inFlight === 0 && lane.pause === undefined) this.lanes.delete(origin)
  }

  private begin(origin: string, lane: Lane, tunnel: QueuedDial): void {
    let hasPlace = true
    const leave = (): void => {
      if (!hasPlace) return
      hasPlace = false
      clearTimeout(late)
      lane.failed.delete(leave)
      lane.inFlight -= 1
      this.advance(origin, lane)
    }
    const late = setTimeout(leave, PLACE_MS).unref()
    lane.inFlight += 1
    const ended = (hasReachedNode: boolean): void => {
      if (hasPlace) lane.failed.add(leave)
      if (hasReachedNode) for (const release of lane.failed) release()
    }
    void tunnel.dial().then(ended)
  }
}
