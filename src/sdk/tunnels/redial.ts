import { Backoff, growingMs, RECONNECT_BACKOFF } from '../../std/backoff.ts'
import type { BackoffOptions } from '../../std/backoff.ts'
import type { Random } from '../../std/prng.ts'

/**
 * Delays between pairs of dials that reached a node which sent the tunnel to another node. This is
 * no failure: behind a load balancer of three nodes, every third dial reaches the wrong node. The
 * delays grow in case the balancer always chooses the same node.
 *
 * The second dial of a pair follows at once. A balancer by least connections leads it to another
 * node, because the first dial left one more connection at this node. After a pause, the dials of a
 * listener that looks for this node could have made the numbers equal again.
 */
const SEARCH = { minMs: 200, maxMs: 4_000, factor: 1.3 } as const

/**
 * In each round of ROUND_DIALS dials, the listener holds connections between these dials, to make
 * the balancer choose another node. It repeats this every round, since the cluster may have
 * changed.
 */
const STUCK_FROM = 2
const STUCK_UNTIL = 15
const ROUND_DIALS = 20

/**
 * After three rounds the URL seems to lead to a single node. The listener then holds nothing, and
 * dials now and then.
 */
const SEARCHES_MAX = 3 * ROUND_DIALS
const RARE_MS = 60_000

/** The delays before a tunnel is dialled again. */
export class Redial {
  private readonly failures: Backoff
  private readonly minMs: number
  private readonly maxMs: number
  private readonly random: Random
  private searches = 0

  constructor(options: BackoffOptions = RECONNECT_BACKOFF, random: Random = Math.random) {
    this.failures = new Backoff(options, random)
    this.minMs = options.minMs
    this.maxMs = options.maxMs
    this.random = random
  }

  /**
   * The delay after a dial that failed, or after the loss of a tunnel. It varies by half: of many
   * tunnels that were lost together, one soon finds a node that is back, and tells the others.
   */
  failedMs(): number {
    const delayMs = this.failures.nextMs() * (0.5 + this.random() / 2)
    return Math.round(Math.max(this.minMs, delayMs))
  }

  /**
   * The delay that a Retry-After field asks for, and up to half of it more; 0 without a number of
   * seconds. The longest delay of the backoff bounds it.
   */
  askedMs(retryAfter: string | undefined): number {
    if (retryAfter === undefined || !/^\d{1,9}$/.test(retryAfter)) return 0
    return Math.round(Math.min(this.maxMs, Number(retryAfter) * 1_000) * (1 + this.random() / 2))
  }

  /** The delay after a node sent the tunnel to another node. */
  elsewhereMs(): number {
    const delayMs = this.searches < SEARCHES_MAX ? growingMs(this.searches, SEARCH) : RARE_MS
    this.searches += 1
    const isSecondNext = this.searches % 2 === 1
    if (isSecondNext) return 0
    // Random, since a balancer that takes turns could lead two listeners to the same nodes forever.
    return Math.round(delayMs * (0.5 + this.random()))
  }

  /**
   * Whether the balancer seems to choose the same node always, as one by least connections does
   * until that node has more connections. Then the listener holds connections to that node.
   */
  get isStuck(): boolean {
    if (this.searches >= SEARCHES_MAX) return false
    const dials = this.searches % ROUND_DIALS
    return dials >= STUCK_FROM && dials < STUCK_UNTIL
  }

  /** A node accepted the tunnel. */
  found(): void {
    this.searches = 0
  }

  /** A tunnel was open for a while. */
  settled(): void {
    this.failures.reset()
  }
}
