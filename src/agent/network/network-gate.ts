import type { Socket } from 'node:net'
import { AllowList } from '../../net/limits/allow-list.ts'
import { abortSocket } from '../../net/socket/abort-socket.ts'
import type { HostPort } from '../../std/host-port.ts'

/** The network settings that can change without restarting the listener. */
export interface NetworkList {
  readonly allow: readonly string[]
  /** If true, the allowlist entries are not sent to the nodes. */
  readonly withholdAllow: boolean
}

/** An open connection into the network: the requested target and the IP address it reached. */
export interface Passage {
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
  private readonly open = new Map<Socket, Passage>()
  private readonly ended: (passage: Passage) => void
  list: NetworkList
  allowed: AllowList

  /** `onRevoked` is called for each connection that an allowlist change closes. */
  constructor(list: NetworkList, ended: (passage: Passage) => void) {
    this.list = list
    this.allowed = new AllowList(list.allow)
    this.ended = ended
  }

  /**
   * Replaces the allowlist and resets connections it no longer allows. Returns true if the entries
   * changed.
   */
  replace(list: NetworkList): boolean {
    const isSame = list.allow.join() === this.list.allow.join()
    this.list = list
    if (isSame) return false
    this.allowed = new AllowList(list.allow)
    for (const [socket, passage] of this.open) {
      if (this.allowed.permits(passage.target, passage.address)) continue
      this.open.delete(socket)
      this.ended(passage)
      abortSocket(socket)
    }
    return true
  }

  enter(socket: Socket, passage: Passage): void {
    this.open.set(socket, passage)
    socket.once('close', () => this.open.delete(socket))
  }
}
