/** Enough time for peers to learn of the request and for their first upstreams to move. */
const PROGRESS_TIMEOUT_MS = 6_000

/**
 * The cooldown after a request that did not help, so that other nodes' upstreams are not moved
 * needlessly.
 */
const COOLDOWN_MS = 600_000

/** What a node has observed about the listeners that dialled it. */
export interface DialledListeners {
  /** Whether a listener that needs another node keeps being routed to this one. */
  readonly hasStuckListener: boolean
  /** The last time that a listener arrived after another node asked it to move. */
  readonly movedHereMs: number
}

/**
 * Decides when a node requests upstreams from its peers.
 *
 * A least-connections load balancer sends every dial to the node with the fewest connections. A
 * listener with a tunnel there cannot reach a second node until that node has caught up with the
 * others. If no load balancer chooses the node, no upstreams arrive and the request is withdrawn.
 *
 * This is the second of two mechanisms, and both are needed. First, the listener holds extra
 * tunnels here (`x-piko-holds`). That closes a small gap immediately without disturbing other
 * listeners: after restarts, `soak:spread` takes up to four times as long without it. But a
 * listener holds at most twelve, and a node that joins late is further behind. Only moving
 * upstreams from other nodes closes that gap (test/fault-injection/cluster-spread.test.ts).
 */
export class UpstreamDemand {
  private readonly listeners: DialledListeners
  private sinceMs: number | undefined
  private cooldownUntilMs = Number.NEGATIVE_INFINITY

  constructor(listeners: DialledListeners) {
    this.listeners = listeners
  }

  /**
   * Whether peers should send upstreams now. Polled about once a second. `canReceive` reports
   * whether this node has the fewest upstreams and some peer has more.
   */
  isActive(nowMs: number, canReceive: () => boolean): boolean {
    const { hasStuckListener, movedHereMs } = this.listeners
    if (!hasStuckListener || nowMs < this.cooldownUntilMs || !canReceive()) {
      this.sinceMs = undefined
      return false
    }
    this.sinceMs ??= nowMs
    if (nowMs - Math.max(this.sinceMs, movedHereMs) <= PROGRESS_TIMEOUT_MS) return true
    this.cooldownUntilMs = nowMs + COOLDOWN_MS
    return false
  }
}
