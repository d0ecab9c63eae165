import { WindowCounter } from '../../../../std/window-counter.ts'

const FAILURES_PER_SECOND = 10
const ADDRESSES_MAX = 10_000

/** Counts the failures of each address. Successes are free, so a fleet can share one address. */
export class FailureLimit {
  private readonly counters = new Map<string, WindowCounter>()

  add(address: string, nowMs: number): void {
    const counter = this.counters.get(address) ?? new WindowCounter()
    if (this.counters.size >= ADDRESSES_MAX) this.counters.clear()
    this.counters.set(address, counter)
    counter.add(nowMs)
  }

  isExceeded(address: string, nowMs: number): boolean {
    return (this.counters.get(address)?.add(nowMs, 0) ?? 0) >= FAILURES_PER_SECOND
  }
}
