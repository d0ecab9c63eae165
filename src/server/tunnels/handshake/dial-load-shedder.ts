import { performance } from 'node:perf_hooks'
import type { UpstreamError } from './upstream-errors.ts'

/** How often the shedding decision is re-evaluated. */
const PERIOD_MS = 1_000

/**
 * The node sheds load while both of these thresholds are reached. The first is for event-loop
 * utilization, and the second for the rate of handshakes from listeners that have no tunnel.
 */
const UTILIZATION_THRESHOLD = 0.9
export const FIRST_DIALS_PER_SECOND = 50

export const SHED_ERROR: UpstreamError = {
  status: 503,
  error: 'the node is busy with first tunnels',
  headers: { 'Retry-After': '2' },
}

/**
 * Load shedding for tunnel handshakes. During a reconnect storm, an overloaded node refuses
 * listeners that already have a tunnel to another node, in favour of those that have none. Load
 * from client requests alone never triggers shedding, since it may last indefinitely.
 */
export class DialLoadShedder {
  private readonly getBusyMs: () => number
  private currentPeriod = { sinceMs: 0, busyMs: 0, firstDials: 0 }
  private wasOverloaded = false

  /** `getBusyMs` returns the event loop's total active time so far. */
  constructor(getBusyMs = (): number => performance.eventLoopUtilization().active) {
    this.getBusyMs = getBusyMs
  }

  /** Records an authorized handshake from a listener that has no tunnel yet. */
  recordFirstDial(nowMs: number): void {
    this.reevaluate(nowMs)
    this.currentPeriod.firstDials += 1
  }

  /** Whether the node is currently refusing listeners that already have a tunnel. */
  isShedding(nowMs: number): boolean {
    this.reevaluate(nowMs)
    return this.wasOverloaded
  }

  private reevaluate(nowMs: number): void {
    const { sinceMs, firstDials } = this.currentPeriod
    const elapsedMs = nowMs - sinceMs
    if (elapsedMs < PERIOD_MS) return
    const busyMs = this.getBusyMs()
    this.wasOverloaded =
      busyMs - this.currentPeriod.busyMs >= elapsedMs * UTILIZATION_THRESHOLD &&
      firstDials * 1_000 >= elapsedMs * FIRST_DIALS_PER_SECOND
    this.currentPeriod = { sinceMs: nowMs, busyMs, firstDials: 0 }
  }
}
