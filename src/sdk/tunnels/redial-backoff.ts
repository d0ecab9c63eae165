import { Backoff, exponentialDelayMs, RECONNECT_BACKOFF } from '#std/backoff.ts'
import type { BackoffOptions } from '#std/backoff.ts'
import type { Random } from '#std/prng.ts'
import { KEEP_ALIVE_MS } from '#core/protocol/idle-keep-alive.ts'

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
 * keeps no duplicate tunnels and switches to SLOW_SEARCH_BACKOFF.
 */
const SEARCH_DIALS_MAX = 3 * DIALS_PER_ROUND

/** The longest backoff. At up to 10 KB for each dial, it costs 7 MB a month. */
const DELAY_MAX_MS = 3_600_000
const SLOW_SEARCH_BACKOFF = { minMs: 60_000, maxMs: DELAY_MAX_MS } as const

/** Backoff for polling for a new node. Only a fallback, because nodes signal when one joins. */
const POLL_BACKOFF = { minMs: 1_000, maxMs: DELAY_MAX_MS, factor: 3 } as const

/**
 * While dials keep being refused, the delay is this fraction of the time since the first refusal,
 * and at most this many keep-alive intervals. A dial costs about as much data as that many pings.
 */
const REFUSAL_DELAY = { fraction: 1 / 8, keepAliveIntervalsMax: 36 } as const

/** How long a listener redials without backoff after a node has announced its restart. */
const RESTART_WINDOW_MS = 15_000

export interface RedialOptions {
  /** If set, its maximum also applies to refusals. */
  readonly backoff?: BackoffOptions
  readonly keepAliveMs?: number | undefined
}

/** Computes the delays before a tunnel's next dial. */
export class RedialBackoff {
  private readonly failureBackoff: Backoff
  private readonly minMs: number
  private readonly maxMs: number
  private readonly random: Random
  private readonly refusalDelayMaxMs: number
  private refusedSinceMs: number | undefined
  private searchDialCount = 0
  private pollCount = 0
  private nodeRestart = { expiresAtMs: 0, delayMaxMs: 0 }

  constructor(
    { backoff, keepAliveMs = KEEP_ALIVE_MS.min }: RedialOptions = {},
    random: Random = Math.random,
  ) {
    const options = backoff ?? RECONNECT_BACKOFF
    this.refusalDelayMaxMs =
      backoff?.maxMs ?? Math.min(DELAY_MAX_MS, keepAliveMs * REFUSAL_DELAY.keepAliveIntervalsMax)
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

  /**
   * Returns the backoff after a node has refused the dial, or a spare tunnel has failed. It starts
   * like `nextFailureDelayMs`, and grows to minutes.
   */
  nextRefusalDelayMs(): number {
    this.refusedSinceMs ??= performance.now()
    const refusedForMs = performance.now() - this.refusedSinceMs
    const delayMs = Math.min(refusedForMs * REFUSAL_DELAY.fraction, this.refusalDelayMaxMs)
    return Math.max(this.nextFailureDelayMs(), this.withJitter(delayMs))
  }

  /** Returns the delay for a spare tunnel whose listener is already connected to every node. */
  nextPollDelayMs(): number {
    this.searchDialCount = 0
    this.pollCount += 1
    return this.withJitter(exponentialDelayMs(this.pollCount - 1, POLL_BACKOFF))
  }

  /** Returns the delay while another tunnel searches. Only a fallback: see NodeSearch. */
  followerDelayMs(): number {
    return this.withJitter(DELAY_MAX_MS)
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
   * connected to. Only a spare tunnel backs off for more than about a minute.
   */
  nextSearchDelayMs(isSpare = false): number {
    const slowPairCount = isSpare ? Math.floor((this.searchDialCount - SEARCH_DIALS_MAX) / 2) : 0
    const delayMs =
      this.searchDialCount < SEARCH_DIALS_MAX
        ? exponentialDelayMs(this.searchDialCount, SEARCH_BACKOFF)
        : exponentialDelayMs(slowPairCount, SLOW_SEARCH_BACKOFF)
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

  /** Resets all but the failure backoff. Called when a node accepts the tunnel. */
  onAccepted(): void {
    this.searchDialCount = 0
    this.pollCount = 0
    this.refusedSinceMs = undefined
  }

  /** Resets the failure backoff. Called once a tunnel has stayed open for a while. */
  resetFailures(): void {
    this.failureBackoff.reset()
  }

  private withJitter(delayMs: number): number {
    return Math.round(delayMs * (0.75 + this.random() / 4))
  }
}
