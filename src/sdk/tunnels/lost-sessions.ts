import { isIP } from 'node:net'
import type { MuxConnection } from '#io/mux/mux-connection.ts'
import {
  LOST_TUNNELS_MAX,
  serializeLostTunnels,
  type LostTunnel,
} from '#core/protocol/lost-tunnels.ts'
import { LOST_TUNNELS_HEADER } from '#core/protocol/piko-headers.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import { GoAwayCode } from '#core/yamux/frame.ts'
import type { HandshakeInfo } from './handshake-info.ts'

/** A snapshot of the unreported sessions, for one handshake. */
export interface LossReport {
  readonly headers: Readonly<Record<string, string>>
  /** Call once a node has read the headers. */
  readonly confirm: () => void
}

/**
 * Tracks a tunnel's sessions that can never recover. Their nodes see only silence, and keep the
 * streams frozen until the listener reports the loss or the outage timeout expires.
 */
export class LostSessions {
  private readonly openSessions = new Map<MuxConnection, HandshakeInfo>()
  private unreported: readonly LostTunnel[] = []
  /** The client IP of the newest session. */
  private clientIp = ''

  get hasUnreported(): boolean {
    return this.unreported.length > 0
  }

  onOpened(conn: MuxConnection, nodeInfo: HandshakeInfo): void {
    this.openSessions.set(conn, nodeInfo)
    this.clientIp = nodeInfo.clientIp
    this.closeStranded()
  }

  onClosed(conn: MuxConnection, { code }: YamuxError): void {
    const { node, tunnelKey: key } = this.openSessions.get(conn) ?? {}
    this.openSessions.delete(conn)
    const isOrderly = code === 'closed' || code === 'peer-go-away'
    if (isOrderly || node === undefined || key === undefined) return
    this.unreported = [...this.unreported, { node, key }].slice(-LOST_TUNNELS_MAX)
  }

  /**
   * Closes unresponsive sessions that came from another IP address than the newest session. A
   * switch between IPv4 and IPv6 proves nothing, because a dual-stack host has both addresses.
   */
  closeStranded(): void {
    for (const [conn, { clientIp }] of this.openSessions) {
      const hasChanged = clientIp !== this.clientIp && isIP(clientIp) === isIP(this.clientIp)
      if (!hasChanged || !conn.session.isUnresponsive) continue
      const message = `the client IP changed from ${clientIp} to ${this.clientIp}`
      conn.close(GoAwayCode.internalError, new YamuxError('connection-lost', message))
    }
  }

  buildReport(): LossReport {
    const tunnels = this.unreported
    return {
      headers: this.hasUnreported ? { [LOST_TUNNELS_HEADER]: serializeLostTunnels(tunnels) } : {},
      confirm: () => {
        this.unreported = this.unreported.filter((tunnel) => !tunnels.includes(tunnel))
      },
    }
  }
}
