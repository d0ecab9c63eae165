/**
 * How long to wait for listeners to arrive after requesting upstreams from peers. It covers gossip
 * propagation and the first reconnects.
 */
const PROGRESS_TIMEOUT_MS = 6_000

/**
 * How long to wait before requesting upstreams again after a request had no effect. This avoids
 * needless reconnects on other nodes.
 */
const COOLDOWN_MS = 600_000

/** What a node has observed in recent tunnel handshakes. */
export interface HandshakeObservations {
  /**
   * Whether the load balancer keeps routing a listener to this node although the listener needs a
   * tunnel to a different node.
   */
  readonly hasStuckListener: boolean
  /** When a listener last connected here after another node asked it to reconnect. */
  readonly lastReplacementAtMs: number
}

/**
 * Decides when a node requests upstreams from its peers.
 *
 * A least-connections load balancer sends every new tunnel to the node with the fewest connections.
 * A listener that already has a tunnel there cannot reach a second node until the connection counts
 * have evened out. If the load balancer does not pick this node, no upstreams arrive and the
 * request is withdrawn.
 *
 * Two mechanisms even out the counts, and both are needed:
 *
 * 1. The listener keeps extra tunnels open to this node (`x-piko-holds`). That closes a small gap
 *    immediately without disturbing other listeners. Without the extra tunnels,
 *    the `soak:spread` test takes up to four times as long after restarts.
 * 2. Peers hand over upstreams at this node's request. A listener opens at most twelve extra
 *    tunnels, which is not enough for a node that joins late
 *    (test/fault-injection/cluster-spread.test.ts).
 */
export class UpstreamDemand {
  private readonly handshakeObservations: HandshakeObservations
  private sinceMs: number | undefined
  private cooldownUntilMs = Number.NEGATIVE_INFINITY

  constructor(listeners: HandshakeObservations) {
    this.handshakeObservations = listeners
  }

  /**
   * Whether peers should send upstreams now. Polled about once a second. `canReceive` reports
   * whether this node has the fewest upstreams and some peer has more.
   */
  isActive(nowMs: number, canReceive: () => boolean): boolean {
    const { hasStuckListener, lastReplacementAtMs } = this.handshakeObservations
    if (!hasStuckListener || nowMs < this.cooldownUntilMs || !canReceive()) {
      this.sinceMs = undefined
      return false
    }
    this.sinceMs ??= nowMs
    if (nowMs - Math.max(this.sinceMs, lastReplacementAtMs) <= PROGRESS_TIMEOUT_MS) return true
    this.cooldownUntilMs = nowMs + COOLDOWN_MS
    return false
  }
}
