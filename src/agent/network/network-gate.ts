import type { Socket } from 'node:net'
import { abortSocket } from '#io/net/socket/abort-socket.ts'
import type { HostPort } from '#std/host-port.ts'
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

export interface NetworkGateHandler {
  /** Called for each connection that an allowlist change or an expiry closes. */
  onRevoked(connection: AdmittedConnection, socket: Socket): void
  /** Called once for each expired entry, even if it expired before it was configured. */
  onExpired(entry: string): void
  /** Called after the effective entries have changed. */
  onChanged(): void
}

/** Timers ignore clock jumps and time spent in suspend, so the wall clock is polled. */
const EXPIRY_CHECK_INTERVAL_MS = 1_000

/**
 * Holds a network's allowlist and tracks every connection it has admitted. NetworkDialer registers
 * each connection here, so an allowlist change applies to client connections, pooled connections
 * and health checks alike.
 */
export class NetworkGate {
  private readonly connections = new Map<Socket, AdmittedConnection>()
  private readonly handler: NetworkGateHandler
  private expiryTimer: NodeJS.Timeout | undefined
  settings: AllowlistSettings
  allowlist = new LimitedAllowlist([])

  constructor(allowlistSettings: AllowlistSettings, handler: NetworkGateHandler) {
    this.settings = allowlistSettings
    this.handler = handler
    this.buildAllowlist()
  }

  /** Replaces the allowlist and resets connections it no longer allows. */
  replace(allowlistSettings: AllowlistSettings): void {
    const hasSameEntries = toEntriesKey(allowlistSettings) === toEntriesKey(this.settings)
    this.settings = allowlistSettings
    if (!hasSameEntries) this.applySettings()
  }

  /** Applies any expiry that has passed. Call it before admitting traffic: timers can be late. */
  checkExpiry(): void {
    if (Date.now() >= this.allowlist.nextExpiryAtMs) this.applySettings()
  }

  register(socket: Socket, connection: AdmittedConnection): void {
    this.connections.set(socket, connection)
    socket.once('close', () => this.connections.delete(socket))
  }

  close(): void {
    clearInterval(this.expiryTimer)
  }

  private applySettings(): void {
    this.buildAllowlist()
    for (const [socket, connection] of this.connections) {
      if (this.allowlist.permits(connection.target, connection.address)) continue
      this.connections.delete(socket)
      this.handler.onRevoked(connection, socket)
      abortSocket(socket)
    }
    this.handler.onChanged()
  }

  private buildAllowlist(): void {
    const reportedEntries = this.allowlist.expiredEntries
    this.allowlist = new LimitedAllowlist(this.settings.allow, this.settings.limits)
    for (const entry of this.allowlist.expiredEntries)
      if (!reportedEntries.has(entry)) this.handler.onExpired(entry)
    clearInterval(this.expiryTimer)
    if (this.allowlist.nextExpiryAtMs === Infinity) return
    this.expiryTimer = setInterval(() => this.checkExpiry(), EXPIRY_CHECK_INTERVAL_MS).unref()
  }
}

function toEntriesKey({ allow, limits = [] }: AllowlistSettings): string {
  return JSON.stringify([allow, limits])
}
