import { Backoff, exponentialDelayMs, RECONNECT_BACKOFF } from '../../std/backoff.ts'
import type { BackoffOptions } from '../../std/backoff.ts'
import type { Random } from '../../std/prng.ts'

/**
 * Backoff for finding a node that the listener is not yet connected to. Reaching an already
 * connected node is not a failure: behind a load balancer with three nodes, this happens on every
 * third dial. The delay grows in case the balancer always picks the same node.
 *
 * Dials are made in pairs, with no delay within a pair. A least-connections balancer sends the
 * second dial to a different node, because the first has just added a connection. With a delay,
 * other listeners' dials could even out the connection counts in between.
 */
const SEARCH_BACKOFF = { minMs: 200, maxMs: 4_000, factor: 1.3 } as const

/**
 * The search for a different node runs in rounds of DIALS_PER_ROUND dials. From dial
 * KEEP_DUPLICATES_FROM_DIAL to dial KEEP_DUPLICATES_UNTIL_DIAL of each round, the listener keeps
 * duplicate tunnels open to make a least-connections load balancer pick another node. Every round
 * repeats this, since the cluster may have changed.
 */
const KEEP_DUPLICATES_FROM_DIAL = 2
const KEEP_DUPLICATES_UNTIL_DIAL = 15
const DIALS_PER_ROUND = 20

/**
 * Number of dials after which the listener assumes that the URL points to a single node. It then
 * keeps no duplicate tunnels and dials only every SLOW_SEARCH_INTERVAL_MS.
 */
const SEARCH_DIALS_MAX = 3 * DIALS_PER_ROUND
const SLOW_SEARCH_INTERVAL_MS = 60_000

/** How long a listener redials without backoff after a node has announced its restart. */
const RESTART_WINDOW_MS = 15_000

/** Computes the delays before a tunnel's next dial. */
export class RedialBackoff {
  private readonly failureBackoff: Backoff
  private readonly minMs: number
  private readonly maxMs: number
  private readonly random: Random
  private searchDialCount = 0
  private nodeRestart = { expiresAtMs: 0, delayMaxMs: 0 }

  constructor(options: BackoffOptions = RECONNECT_BACKOFF, random: Random = Math.random) {
    this.failureBackoff = new Backoff(options, random)
    this.minMs = options.minMs
    this.maxMs = options.maxMs
    this.random = random
  }

  /**
   * Returns the backoff after a failed dial or a lost tunnel, with up to 50% jitter. If many
   * tunnels were lost together, one of them soon finds a recovered node and wakes the others.
   */
  nextFailureDelayMs(): number {
    const { expiresAtMs, delayMaxMs } = this.nodeRestart
    const delayMs =
      performance.now() < expiresAtMs
        ? this.minMs + this.random() * (delayMaxMs - this.minMs)
        : this.failureBackoff.nextMs() * (0.5 + this.random() / 2)
    return Math.round(Math.max(this.minMs, delayMs))
  }

  /** Suspends the backoff while a node restarts: delays are random, and at most `delayMaxMs`. */
  expectRestart(delayMaxMs: number): void {
    this.nodeRestart = {
      expiresAtMs: performance.now() + RESTART_WINDOW_MS,
      delayMaxMs: Math.min(delayMaxMs, this.maxMs),
    }
  }

  /**
   * Returns the delay that Retry-After requests, capped at the maximum backoff, plus up to 50%
   * jitter. Returns 0 unless the header is a number of seconds.
   */
  retryAfterDelayMs(retryAfter: string | undefined): number {
    if (retryAfter === undefined || !/^\d{1,9}$/.test(retryAfter)) return 0
    return Math.round(Math.min(this.maxMs, Number(retryAfter) * 1_000) * (1 + this.random() / 2))
  }

  /**
   * Returns the delay before the next attempt to reach a node that the listener is not yet
   * connected to.
   */
  nextSearchDelayMs(): number {
    const delayMs =
      this.searchDialCount < SEARCH_DIALS_MAX
        ? exponentialDelayMs(this.searchDialCount, SEARCH_BACKOFF)
        : SLOW_SEARCH_INTERVAL_MS
    this.searchDialCount += 1
    const isSecondOfPair = this.searchDialCount % 2 === 1
    if (isSecondOfPair) return 0
    // Add jitter. If two listeners dialled in lockstep, a round-robin balancer could send each of
    // them to the same node every time.
    return Math.round(delayMs * (0.5 + this.random()))
  }

  /**
   * True if the load balancer seems to always pick the same node, as a least-connections balancer
   * does until that node has more connections. The listener then keeps its connections to that node
   * open.
   */
  get isStuck(): boolean {
    if (this.searchDialCount >= SEARCH_DIALS_MAX) return false
    const remainingDials = this.searchDialCount % DIALS_PER_ROUND
    return (
      remainingDials >= KEEP_DUPLICATES_FROM_DIAL && remainingDials < KEEP_DUPLICATES_UNTIL_DIAL
    )
  }

  /** Resets the backoff for finding a different node. Called when a node accepts the tunnel. */
  resetSearch(): void {
    this.searchDialCount = 0
  }

  /** Resets the failure backoff. Called once a tunnel has stayed open for a while. */
  resetFailures(): void {
    this.failureBackoff.reset()
  }
}
