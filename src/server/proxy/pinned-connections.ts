import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { RouteKey } from '../../cluster/route-key.ts'
import { bringsBoundAuth } from '../../http/connection-bound.ts'
import { isField, type Fields } from '../../http/fields.ts'
import { PinnedConnection, PinnedRequest } from '../upstreams/connection-pin.ts'
import type { ClientInfo } from '../edge/forwarded-head.ts'
import type { UpstreamSource } from '../routing/attempts.ts'

/** Which client connections may use connection-based authentication (`proxy.connection_auth`). */
export type ConnectionAuth = 'direct' | 'always' | 'off'

/** Reports whether a client connection has a request in flight. */
interface BusyConnections {
  isBusy(socket: Socket): boolean
}

/** The request attributes that determine whether its connection is pinned. */
interface Candidate {
  readonly socket: Socket
  /**
   * Whether the connection may be pinned. False for upgrades, which get a dedicated connection to
   * the service, and for HTTP/2, where several users may share one connection.
   */
  readonly mayBind: boolean
  readonly fields: Readonly<Fields>
  readonly client: ClientInfo
  readonly routeKey: RouteKey
}

/**
 * Tracks the client connections that have started connection-based authentication (NTLM,
 * Negotiate). Other connections are not stored here, and no id for them is sent to agents.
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

  /** Returns the request's pinning state, which is undefined for nearly all requests. */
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

  /** Whether the connection may carry requests from several users, as a proxy's does. */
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
