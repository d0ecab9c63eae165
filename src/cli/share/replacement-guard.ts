import { fetchEndpointStatus, type QueryTarget } from '#sdk/connect/node-queries.ts'
import type { TunnelGroup } from '#sdk/tunnels/tunnel-group.ts'
import { LOST_TUNNEL_MS } from './duplicate-detector.ts'

type Tunnels = Pick<TunnelGroup, 'isConnected' | 'lastError'>

interface NameClaim {
  readonly endpointId: string
  /** Undefined if the node does not report its time. */
  readonly claimedAtMs: number | undefined
}

const QUERY_TIMEOUT_MS = 2_000
const RETRY_INTERVAL_MS = 1_000

/**
 * Keeps a share from reconnecting if another run took its name while it was offline. A tunnel count
 * cannot show that, because the node may still count the tunnels that this run has lost.
 */
export class ReplacementGuard {
  isReplaced = false
  private readonly target: QueryTarget
  private readonly claim: NameClaim
  private readonly tunnels: Tunnels
  /** The listener to ask about. Set from the loss of a tunnel until a node has answered. */
  private pendingListenerId: string | undefined
  private nextRetryMs = 0
  /** Polling continues after an outage, because the other run may reconnect after this one. */
  private pollUntilMs = 0

  constructor(target: QueryTarget, claim: NameClaim, tunnels: Tunnels) {
    this.target = { ...target, connectTimeoutMs: QUERY_TIMEOUT_MS }
    this.claim = claim
    this.tunnels = tunnels
  }

  /** Rejects if the listener must not open a tunnel. */
  async checkDial(listenerId: string): Promise<void> {
    const { isConnected, lastError } = this.tunnels
    // After a sleep, a second tunnel can still appear to be open.
    const hasLostTunnel = lastError?.code === 'connection-lost' || lastError?.code === 'draining'
    if (hasLostTunnel || (lastError !== undefined && !isConnected))
      this.pendingListenerId = listenerId
    if (this.pendingListenerId !== undefined) await this.query()
    if (this.isReplaced) throw new Error('another run has taken over the name')
  }

  /** Repeats a failed query, and looks for a later run after an outage or beside a duplicate. */
  poll(hasDuplicate: boolean): void {
    const nowMs = performance.now()
    const isDue = hasDuplicate || this.pendingListenerId !== undefined || nowMs < this.pollUntilMs
    if (isDue && this.tunnels.isConnected && nowMs >= this.nextRetryMs) void this.query()
  }

  private async query(): Promise<void> {
    const { endpointId, claimedAtMs = 0 } = this.claim
    const listener = this.pendingListenerId
    const parameters = { claimed: String(claimedAtMs), ...(listener !== undefined && { listener }) }
    this.nextRetryMs = performance.now() + RETRY_INTERVAL_MS
    try {
      const status = await fetchEndpointStatus(this.target, endpointId, parameters)
      this.isReplaced ||= status?.replaced === true
      if (listener === undefined) return
      this.pendingListenerId = undefined
      this.pollUntilMs = performance.now() + LOST_TUNNEL_MS
    } catch {
      // The dial goes ahead, and reports the cause if it fails too.
    }
  }
}
