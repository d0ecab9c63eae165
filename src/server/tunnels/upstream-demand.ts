/** The others have learned of the search by then, and the first of their upstreams have moved. */
const HELPS_WITHIN_MS = 6_000

/** After a search that did not help: upstreams of other nodes do not move for nothing. */
const REST_MS = 600_000

/** Facts about the listeners that dialled a node. */
export interface DialledListeners {
  /** Whether a listener that needs another node is led to this one again and again. */
  readonly hasStuckListener: boolean
  /** When a listener came last that another node had asked to move. */
  readonly movedHereMs: number
}

/**
 * Decides when a node seeks upstreams of others.
 *
 * A load balancer by least connections leads every dial to the node with the fewest. A listener
 * with a tunnel there never reaches a second node, until this node has as many connections as the
 * others. Where no load balancer chooses the node, upstreams do not come, and the search ends.
 *
 * This is the second of two remedies, and neither replaces the other. First the listener holds
 * further tunnels here (HOLDS_FIELD). That closes a small gap at once and disturbs no other
 * listener: after restarts, `soak:spread` takes up to four times as long without it. But a listener
 * holds twelve at most, and a node that joins late lacks more. Only upstreams of other nodes close
 * that gap (test/fault-injection/cluster-spread.test.ts).
 */
export class UpstreamDemand {
  private readonly listeners: DialledListeners
  private sinceMs: number | undefined
  private restsUntilMs = Number.NEGATIVE_INFINITY

  constructor(listeners: DialledListeners) {
    this.listeners = listeners
  }

  /**
   * Whether other nodes should send upstreams now; asked about once a second. `canGetSome`: this
   * node has the fewest, and others have more.
   */
  isOn(nowMs: number, canGetSome: () => boolean): boolean {
    const { hasStuckListener, movedHereMs } = this.listeners
    if (!hasStuckListener || nowMs < this.restsUntilMs || !canGetSome()) {
      this.sinceMs = undefined
      return false
    }
    this.sinceMs ??= nowMs
    if (nowMs - Math.max(this.sinceMs, movedHereMs) <= HELPS_WITHIN_MS) return true
    this.restsUntilMs = nowMs + REST_MS
    return false
  }
}
