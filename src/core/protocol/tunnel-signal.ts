/**
 * The signals that a node and a listener exchange in yamux signal frames, if both announced the
 * `signals` feature. Each carries one 32-bit value. Unknown signals are ignored.
 */
export const TunnelSignal = {
  /**
   * The sender is about to exit, and expects to be restarted. A node then holds the endpoint's
   * requests. A listener redials without backoff, with random delays of at most `value` ms.
   */
  restarting: 1,
  /** A listener asks for `upstreamCount`, to find out whether it has a replacement. */
  countUpstreams: 2,
  /** The endpoint has `value` tunnels in the cluster, including the listener's own. */
  upstreamCount: 3,
  /** The listener has opened a replacement for this tunnel, so its close emits no event. */
  replaced: 4,
  /** A node has joined, and the cluster now has `value` live nodes. */
  nodeJoined: 5,
  /** The key of the tunnel's token was removed. A listener with `renews-on-request` renews now. */
  renewToken: 6,
} as const

export type TunnelSignal = (typeof TunnelSignal)[keyof typeof TunnelSignal]
