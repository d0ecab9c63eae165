import type { Balancer } from '../cluster/haproxy.ts'
import type { Ticker } from '../ticker.ts'

/** The dials at a balancer. */
export interface Dials {
  readonly count: number
  /** The number in the busiest second. */
  readonly mostPerSecond: number
  readonly meanPerSecond: number
}

const SAMPLE_MS = 100

/** Counts the dials of agents at their balancer. */
export class DialRate {
  private readonly balancer: Balancer
  private readonly ticker: Ticker
  private samples: { atMs: number; count: number }[] = []
  private beganMs = performance.now()
  private isStopped = false

  constructor(balancer: Balancer, ticker: Ticker) {
    this.balancer = balancer
    this.ticker = ticker
  }

  /** Samples the balancer until `stop`. */
  async run(): Promise<void> {
    let known = (await this.balancer.connectionCount()) ?? 0
    while (!this.isStopped) {
      await this.ticker.after(SAMPLE_MS)
      const total = await this.balancer.connectionCount()
      // A restarted balancer counts from 0.
      const count = (total ?? 0) < known ? (total ?? 0) : (total ?? 0) - known
      known = total ?? 0
      if (count > 0) this.samples.push({ atMs: performance.now(), count })
    }
  }

  stop(): void {
    this.isStopped = true
  }

  begin(): void {
    this.samples = []
    this.beganMs = performance.now()
  }

  /** The dials since `begin`. */
  get dials(): Dials {
    const { samples } = this
    const sumOf = (some: typeof samples): number => some.reduce((sum, { count }) => sum + count, 0)
    const perSecond = samples.map(({ atMs }) =>
      sumOf(samples.filter((other) => other.atMs > atMs - 1_000 && other.atMs <= atMs)),
    )
    const count = sumOf(samples)
    const meanPerSecond = (count * 1_000) / (performance.now() - this.beganMs)
    return { count, mostPerSecond: Math.max(0, ...perSecond), meanPerSecond }
  }
}
