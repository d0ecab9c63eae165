import type { Socket } from 'node:net'
import { abortSocket } from '../../net/socket/abort-socket.ts'
import type { HostPort } from '../../std/host-port.ts'
import { type AllowLimit, LimitedAllowlist } from './limited-allowlist.ts'

/** The network settings that can change without restarting the listener. */
export interface AllowlistSettings {
  readonly allow: readonly string[]
  readonly limits?: readonly AllowLimit[]
  /** If true, the allowlist entries are not sent to the nodes. */
  readonly withholdAllow: boolean
}

/** An open connection into the network: the requested target and the IP address it reached. */
export interface AdmittedConnection {
  readonly target: HostPort
  readonly address: string
  /** The caller, formatted as in TargetHeader. */
  readonly caller: string
}

/**
 * Holds a network's allowlist and tracks every connection it has admitted. NetworkDialer registers
 * each connection here, so an allowlist change applies to client connections, pooled connections
 * and health checks alike.
 */
export class NetworkGate {
  private readonly connections = new Map<Socket, AdmittedConnection>()
  private readonly onRevoked: (connection: AdmittedConnection, socket: Socket) => void
  settings: AllowlistSettings
  allowlist: LimitedAllowlist

  /** `onRevoked` is called for each connection that an allowlist change closes. */
  constructor(allowlistSettings: AllowlistSettings, onRevoked: NetworkGate['onRevoked']) {
    this.settings = allowlistSettings
    this.allowlist = new LimitedAllowlist(allowlistSettings.allow, allowlistSettings.limits)
    this.onRevoked = onRevoked
  }

  /**
   * Replaces the allowlist and resets connections it no longer allows. Returns true if the entries
   * changed.
   */
  replace(allowlistSettings: AllowlistSettings): boolean {
    const hasSameEntries = toEntriesKey(allowlistSettings) === toEntriesKey(this.settings)
    this.settings = allowlistSettings
    if (hasSameEntries) return false
    this.allowlist = new LimitedAllowlist(allowlistSettings.allow, allowlistSettings.limits)
    for (const [socket, connection] of this.connections) {
      if (this.allowlist.permits(connection.target, connection.address)) continue
      this.connections.delete(socket)
      this.onRevoked(connection, socket)
      abortSocket(socket)
    }
    return true
  }

  register(socket: Socket, connection: AdmittedConnection): void {
    this.connections.set(socket, connection)
    socket.once('close', () => this.connections.delete(socket))
  }
}

function toEntriesKey({ allow, limits = [] }: AllowlistSettings): string {
  return JSON.stringify([allow, limits])
}
