import { Strain } from '../../yamux/strain.ts'

/** Dials in flight to one server. More would only wait there, until their time is over. */
export const DIALS_MAX = 64

/** A dial that takes longer gives up its place, so that a node that hangs does not stop all. */
export const PLACE_MS = 2_000

/** A tunnel that waits for its turn to dial. */
export interface QueuedDial {
  /** Dials. Resolves with false if the dial failed without reaching a node; never rejects. */
  dial(): Promise<boolean>
}

/** The dials to one server. */
interface Lane {
  /** Tunnels of listeners without an open one, and of the others; the oldest first. */
  readonly first: Set<QueuedDial>
  readonly further: Set<QueuedDial>
  inFlight: number
  /** Dials that reached no node keep their places, until PLACE_MS or until another one does. */
  readonly failed: Set<() => void>
  /** Runs while further tunnels are held back. */
  pause: NodeJS.Timeout | undefined
}

/**
 * Lets the tunnels of a program dial a few at a time. Thousands at once would keep the program too
 * busy for the tunnels that it has, and nodes would answer dials that were given up long before.
 *
 *     first tunnels ────┐
 *                       ├──▶ DIALS_MAX in flight, for each server
 *     further tunnels ──┘    these only when no first one waits, and no node has asked for a pause
 */
export class DialQueue {
  /** For the keep-alive of the program's tunnels; noted while many dials wait. */
  readonly strain = new Strain()
  private readonly lanes = new Map<string, Lane>()

  /** Lets the tunnel dial, at once if there is room. A tunnel that waits already is moved. */
  add(origin: string, tunnel: QueuedDial, isFirst: boolean): void {
    const lane = this.laneOf(origin)
    lane[isFirst ? 'further' : 'first'].delete(tunnel)
    lane[isFirst ? 'first' : 'further'].add(tunnel)
    this.advance(origin, lane)
  }

  /** The tunnel does not wait any more. */
  delete(origin: string, tunnel: QueuedDial): void {
    const lane = this.lanes.get(origin)
    lane?.first.delete(tunnel)
    lane?.further.delete(tunnel)
  }

  /** A node is busy: only first tunnels dial for this time. A pause that runs is not extended. */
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
      further: new Set(),
      inFlight: 0,
      failed: new Set(),
      pause: undefined,
    }
    this.lanes.set(origin, lane)
    return lane
  }

  private advance(origin: string, lane: Lane): void {
    while (lane.inFlight < DIALS_MAX) {
      const waiting = lane.first.size > 0 || lane.pause !== undefined ? lane.first : lane.further
      const [tunnel] = waiting
      if (tunnel === undefined) break
      waiting.delete(tunnel)
      this.begin(origin, lane, tunnel)
    }
    if (lane.first.size + lane.further.size >= DIALS_MAX) this.strain.note(performance.now())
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
