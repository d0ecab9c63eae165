import { parseLostTunnels, parseTunnelKey, type LostTunnel } from '#core/protocol/lost-tunnels.ts'
import { createCallHandler, defineCall, type CallHandler, type Calls } from '../cluster/rpc/call.ts'
import { randomHex } from './random-hex.ts'
import type { Tunnel } from './tunnel.ts'

/** Limits that keep a reconnect storm from crowding out other RPCs. Excess reports are dropped. */
const CONCURRENT_CALLS_MAX = 8
const QUEUED_REPORTS_MAX = 1_024

/** Needs no `cluster.secret`, because the key authorizes the call. */
const CLOSE_CALL = defineCall<string, null>({
  name: 'close-lost-tunnel',
  parse: parseTunnelKey,
  merge: () => null,
})

export function newTunnelKey(): string {
  return randomHex(16)
}

/**
 * Closes tunnels that their listeners report as lost, on whichever node or worker holds them. A
 * tunnel's key is a secret shared with its listener only, unlike the tunnel and listener IDs.
 */
export class TunnelKeys {
  private readonly calls: Calls
  private readonly tunnels = new Map<string, Tunnel>()
  private readonly queue: LostTunnel[] = []
  private callCount = 0
  readonly callHandler: CallHandler = createCallHandler(CLOSE_CALL, (key) => {
    this.tunnels.get(key)?.closeAsLost()
    return null
  })

  constructor(calls: Calls) {
    this.calls = calls
  }

  add(key: string, tunnel: Tunnel): void {
    this.tunnels.set(key, tunnel)
    tunnel.watchClose(() => this.tunnels.delete(key))
  }

  /** Closes the tunnels listed in an authorized handshake's `x-piko-lost` header. */
  closeLost(header: unknown): void {
    for (const report of parseLostTunnels(header)) {
      const localTunnel = this.tunnels.get(report.key)
      if (localTunnel !== undefined) localTunnel.closeAsLost()
      else if (this.queue.length < QUEUED_REPORTS_MAX) this.queue.push(report)
      if (this.callCount < CONCURRENT_CALLS_MAX) void this.forwardQueued()
    }
  }

  private async forwardQueued(): Promise<void> {
    this.callCount += 1
    for (let report = this.queue.shift(); report !== undefined; report = this.queue.shift()) {
      try {
        await this.calls.call(decodeURIComponent(report.node), CLOSE_CALL, report.key)
      } catch {
        // Usually the node is gone, with its tunnels. Otherwise the outage timeout closes them.
      }
    }
    this.callCount -= 1
  }
}
