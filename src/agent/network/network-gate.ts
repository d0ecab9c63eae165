import type { Socket } from 'node:net'
import { AllowList } from '../../net/limits/allow-list.ts'
import { abortSocket } from '../../net/socket/abort-socket.ts'
import type { HostPort } from '../../std/host-port.ts'

/** The settings of a network that change while its listener runs. */
export interface NetworkList {
  readonly allow: readonly string[]
  /** The nodes do not learn the entries. */
  readonly withholdAllow: boolean
}

/** A connection into the network: what was asked for, and the address that was reached. */
export interface Passage {
  readonly target: HostPort
  readonly address: string
  /** As in the TargetHeader. */
  readonly caller: string
}

/**
 * The allow-list of a network, and every connection that it has let through. NetworkDialer enters
 * each one here, so a new list reaches all of them: those of clients, kept ones, and checks.
 */
export class NetworkGate {
  private readonly open = new Map<Socket, Passage>()
  private readonly ended: (passage: Passage) => void
  list: NetworkList
  allowed: AllowList

  /** `ended` hears of each connection that a new list ends. */
  constructor(list: NetworkList, ended: (passage: Passage) => void) {
    this.list = list
    this.allowed = new AllowList(list.allow)
    this.ended = ended
  }

  /** Resets the connections that the list does not permit. Returns whether it has other entries. */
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
