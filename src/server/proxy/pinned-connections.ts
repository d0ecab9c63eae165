import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { RouteKey } from '../../cluster/route-key.ts'
import { bringsBoundAuth } from '../../http/connection-bound.ts'
import { isField, type Fields } from '../../http/fields.ts'
import { PinnedConnection, PinnedRequest } from '../upstreams/connection-pin.ts'
import type { ClientInfo } from '../edge/forwarded-head.ts'
import type { UpstreamSource } from '../routing/attempts.ts'

/** Whose connections may be bound to a login (`proxy.connection_auth`). */
export type ConnectionAuth = 'direct' | 'always' | 'off'

/** Tells whether a request is in flight on a client's connection. */
interface BusyConnections {
  isBusy(socket: Socket): boolean
}

/** The parts of a request that decide whether it takes part in a login. */
interface Candidate {
  readonly socket: Socket
  /**
   * Whether a login may be bound to the connection. Not for upgrades, which have a connection to
   * the service of their own, and not in HTTP/2, where requests of several users may share one.
   */
  readonly mayBind: boolean
  readonly fields: Readonly<Fields>
  readonly client: ClientInfo
  readonly routeKey: RouteKey
}

/**
 * The client connections that have begun a login which belongs to the connection (NTLM,
 * Negotiate). Connections without such a login are not stored here, and agents get no id of them.
 */
export class PinnedConnections {
  private readonly connections: BusyConnections
  private readonly upstreams: Pick<UpstreamSource, 'pinEnded'>
  private readonly bySocket = new Map<Socket, PinnedConnection>()
  private policy: ConnectionAuth

  constructor(
    connections: BusyConnections,
    upstreams: Pick<UpstreamSource, 'pinEnded'>,
    policy: ConnectionAuth,
  ) {
    this.connections = connections
    this.upstreams = upstreams
    this.policy = policy
  }

  configure(policy: ConnectionAuth): void {
    this.policy = policy
  }

  /** The request's part in a login; undefined for nearly all requests. */
  of({ socket, mayBind, fields, client, routeKey }: Candidate): PinnedRequest | undefined {
    if (this.policy === 'off') return undefined
    const known = this.bySocket.size === 0 ? undefined : this.bySocket.get(socket)
    const hasBoundAuth = bringsBoundAuth(fields)
    if (!hasBoundAuth && known?.pinOf(routeKey) === undefined) return undefined
    const isShared = !mayBind || this.isShared(fields, client)
    if (!hasBoundAuth) return isShared ? undefined : new PinnedRequest(routeKey, known)
    const isBound = !isShared && (known === undefined || known.hasRoom(routeKey))
    return new PinnedRequest(routeKey, isBound ? (known ?? this.begin(socket)) : undefined)
  }

  /** Whether the connection may carry requests of several users, as that of a proxy does. */
  private isShared(fields: Readonly<Fields>, client: ClientInfo): boolean {
    return this.policy === 'direct' && (client.isProxy || isForwarded(fields))
  }

  private begin(socket: Socket): PinnedConnection {
    const pinning = new PinnedConnection(randomBytes(16).toString('hex'), (atOnce) => {
      if (atOnce) socket.destroy()
      else if (!this.connections.isBusy(socket)) socket.destroySoon()
    })
    this.bySocket.set(socket, pinning)
    socket.once('close', () => {
      this.bySocket.delete(socket)
      for (const [routeKey, pin] of pinning.closed()) {
        this.upstreams.pinEnded(routeKey, pin, pinning.connectionId)
      }
    })
    return pinning
  }
}

/** Whether a proxy has forwarded the request. */
function isForwarded(fields: Readonly<Fields>): boolean {
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (isField(name, 'via') || isField(name, 'x-forwarded-for') || isField(name, 'forwarded')) {
      return true
    }
  }
  return false
}
