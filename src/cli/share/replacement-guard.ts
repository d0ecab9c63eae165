import { fetchEndpointStatus, type QueryTarget } from '../../sdk/connect/node-queries.ts'
import type { TunnelGroup } from '../../sdk/tunnels/tunnel-group.ts'

type Tunnels = Pick<TunnelGroup, 'isConnected' | 'lastError'>

const QUERY_TIMEOUT_MS = 2_000
const RETRY_INTERVAL_MS = 1_000

/**
 * Keeps a share from reconnecting if another run took its name while it was offline. A tunnel count
 * cannot show that, because the node may still count the tunnels that this run has lost.
 */
export class ReplacementGuard {
  isReplaced = false
  private readonly target: QueryTarget
  private readonly endpointId: string
  private readonly tunnels: Tunnels
  /** The listener to ask about. Set from the loss of a tunnel until a node has answered. */
  private pendingListenerId: string | undefined = undefined
  private nextRetryMs = 0

  constructor(target: QueryTarget, endpointId: string, tunnels: Tunnels) {
    this.target = { ...target, connectTimeoutMs: QUERY_TIMEOUT_MS }
    this.endpointId = endpointId
    this.tunnels = tunnels
  }

  /** Rejects if the listener must not open a tunnel. */
  async checkDial(listenerId: string): Promise<void> {
    const { isConnected, lastError } = this.tunnels
    // After a sleep, a second tunnel can still appear to be open.
    const hasLostTunnel = lastError?.code === 'connection-lost' || lastError?.code === 'draining'
    if (hasLostTunnel || (lastError !== undefined && !isConnected))
      this.pendingListenerId = listenerId
    await this.query()
    if (this.isReplaced) throw new Error('another run has taken over the name')
  }

  /** Repeats a query that failed just before a dial that succeeded. */
  poll(): void {
    if (this.tunnels.isConnected && performance.now() >= this.nextRetryMs) void this.query()
  }

  private async query(): Promise<void> {
    if (this.pendingListenerId === undefined) return
    this.nextRetryMs = performance.now() + RETRY_INTERVAL_MS
    try {
      const status = await fetchEndpointStatus(this.target, this.endpointId, this.pendingListenerId)
      this.isReplaced ||= status?.replaced === true
      this.pendingListenerId = undefined
    } catch {
      // The dial goes ahead, and reports the cause if it fails too.
    }
  }
}
