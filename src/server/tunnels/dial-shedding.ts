import { performance } from 'node:perf_hooks'
import type { UpstreamError } from './upstream-errors.ts'

/** The node decides anew after this time. */
const PERIOD_MS = 1_000

/** A node sheds while its event loop is this busy, and so many first tunnels come in a second. */
const BUSY_SHARE = 0.9
export const FIRST_DIALS_PER_SECOND = 50

export const SHED: UpstreamError = {
  status: 503,
  error: 'the node is busy with first tunnels',
  fields: { 'Retry-After': '2' },
}

/**
 * Decides when a node refuses listeners that have a tunnel to another node, in favour of those that
 * have none. A node that is busy with requests alone refuses none: that may last.
 */
export class DialShedding {
  private readonly busyMs: () => number
  private period = { sinceMs: 0, busyMs: 0, firstDials: 0 }
  private wasCrowded = false

  /** `busyMs`: how long the event loop has worked so far. */
  constructor(busyMs = (): number => performance.eventLoopUtilization().active) {
    this.busyMs = busyMs
  }

  /** A listener without a tunnel has dialled, with a valid token. */
  firstDialled(nowMs: number): void {
    this.review(nowMs)
    this.period.firstDials += 1
  }

  /** Whether further tunnels are refused now. */
  isOn(nowMs: number): boolean {
    this.review(nowMs)
    return this.wasCrowded
  }

  private review(nowMs: number): void {
    const { sinceMs, firstDials } = this.period
    const elapsedMs = nowMs - sinceMs
    if (elapsedMs < PERIOD_MS) return
    const busyMs = this.busyMs()
    this.wasCrowded =
      busyMs - this.period.busyMs >= elapsedMs * BUSY_SHARE &&
      firstDials * 1_000 >= elapsedMs * FIRST_DIALS_PER_SECOND
    this.period = { sinceMs: nowMs, busyMs, firstDials: 0 }
  }
}
