import { randomBytes } from 'node:crypto'
import type { Socket } from 'node:net'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { hasConnectionBoundAuth } from '#core/http/connection-bound.ts'
import { isHeader, type RawHeaders } from '#core/http/headers.ts'
import { PinnedConnection, PinnedRequest } from '../base/upstreams/connection-pin.ts'
import type { ClientAddress } from '../ingress/access/client-address.ts'
import type { UpstreamSource } from './routing/attempts.ts'

/** Which client connections may use connection-based authentication (`proxy.connection_auth`). */
export type ConnectionAuth = 'direct' | 'always' | 'off'

/** Reports whether a client connection has a request in flight. */
interface BusyConnections {
  isBusy(socket: Socket): boolean
}

/** The request attributes that determine whether its connection is pinned. */
interface PinCandidate {
  readonly socket: Socket
  /**
   * Whether the connection may be pinned. False for upgrades, which get a dedicated connection to
   * the service, and for HTTP/2, where several users may share one connection.
   */
  readonly mayPin: boolean
  readonly headers: Readonly<RawHeaders>
  readonly client: ClientAddress
  readonly routeKey: RouteKey
}

/**
 * Tracks the client connections that have started connection-based authentication (NTLM,
 * Negotiate). Each gets a connection id, which is sent to the agent. Other connections get no id.
 */
export class PinnedConnections {
  private readonly connections: BusyConnections
  private readonly upstreams: Pick<UpstreamSource, 'onPinEnded'>
  private readonly connectionsBySocket = new Map<Socket, PinnedConnection>()
  private policy: ConnectionAuth

  constructor(
    connections: BusyConnections,
    upstreams: Pick<UpstreamSource, 'onPinEnded'>,
    policy: ConnectionAuth,
  ) {
    this.connections = connections
    this.upstreams = upstreams
    this.policy = policy
  }

  configure(policy: ConnectionAuth): void {
    this.policy = policy
  }

  /**
   * Returns the request's connection pinning state. Undefined unless connection-based
   * authentication is in use.
   */
  forRequest({
    socket,
    mayPin,
    headers,
    client,
    routeKey,
  }: PinCandidate): PinnedRequest | undefined {
    if (this.policy === 'off') return undefined
    const pinnedConnection =
      this.connectionsBySocket.size === 0 ? undefined : this.connectionsBySocket.get(socket)
    const usesConnectionBoundAuth = hasConnectionBoundAuth(headers)
    if (!usesConnectionBoundAuth && pinnedConnection?.getPin(routeKey) === undefined)
      return undefined
    const isShared = !mayPin || this.isShared(headers, client)
    if (!usesConnectionBoundAuth)
      return isShared ? undefined : new PinnedRequest(routeKey, pinnedConnection)
    const isPinned =
      !isShared && (pinnedConnection === undefined || pinnedConnection.hasRoom(routeKey))
    return new PinnedRequest(
      routeKey,
      isPinned ? (pinnedConnection ?? this.pinConnection(socket)) : undefined,
    )
  }

  /** Whether the connection may carry requests from several users, as a proxy's does. */
  private isShared(headers: Readonly<RawHeaders>, client: ClientAddress): boolean {
    return this.policy === 'direct' && (client.mayBeProxy || isForwarded(headers))
  }

  private pinConnection(socket: Socket): PinnedConnection {
    const pinnedConnection = new PinnedConnection(
      randomBytes(16).toString('hex'),
      (immediately) => {
        if (immediately) socket.destroy()
        else if (!this.connections.isBusy(socket)) socket.destroySoon()
      },
    )
    this.connectionsBySocket.set(socket, pinnedConnection)
    socket.once('close', () => {
      this.connectionsBySocket.delete(socket)
      for (const [routeKey, pin] of pinnedConnection.releaseAllPins()) {
        this.upstreams.onPinEnded(routeKey, pin, pinnedConnection.connectionId)
      }
    })
    return pinnedConnection
  }
}

/** Whether a proxy has forwarded the request. */
function isForwarded(headers: Readonly<RawHeaders>): boolean {
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    if (isHeader(name, 'via') || isHeader(name, 'x-forwarded-for') || isHeader(name, 'forwarded')) {
      return true
    }
  }
  return false
}
