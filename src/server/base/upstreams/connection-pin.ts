import type { AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { CONNECTION_ID_HEADER, CONNECTION_CLOSED_HEADER } from '#core/protocol/piko-headers.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** A tunnel that a client connection can be pinned to. */
export interface PinnableTunnel {
  readonly canOpenStream: boolean
  open(handler: StreamHandler): Stream | undefined
  /** Calls `onClosed` when the tunnel closes. Returns a function that unsubscribes. */
  watchClose(onClosed: () => void): () => void
}

/** Where a pinned connection's requests go: a local tunnel, or the node that has the tunnel. */
export type ConnectionPin =
  | { readonly kind: 'tunnel'; readonly tunnel: PinnableTunnel }
  | { readonly kind: 'node'; readonly nodeId: string }

/** The maximum number of endpoints that one client connection may be pinned to. */
const PINS_MAX = 16

/**
 * A client connection that uses connection-based authentication (core/http/connection-bound.ts).
 * The service ties the login to its TCP connection from one particular agent. The client's requests
 * are therefore pinned to that agent's tunnel, and the client connection closes when the tunnel
 * does.
 *
 *     client ═══ node ═══ tunnel ═══ agent ═══ service
 *        └───────── one user, one chain ────────┘
 */
export class PinnedConnection {
  /** The id that identifies this connection to agents: 128 random bits, hex-encoded. */
  readonly connectionId: string
  /** Closes the client connection. With `immediately`, does so even if a request is in flight. */
  private readonly end: (immediately: boolean) => void
  private readonly pins = new Map<RouteKey, { pin: ConnectionPin; unwatch: () => void }>()

  constructor(connectionId: string, end: (immediately: boolean) => void) {
    this.connectionId = connectionId
    this.end = end
  }

  getPin(routeKey: RouteKey): ConnectionPin | undefined {
    return this.pins.get(routeKey)?.pin
  }

  /** Whether the connection can be pinned for this endpoint without exceeding PINS_MAX. */
  hasRoom(routeKey: RouteKey): boolean {
    return this.pins.size < PINS_MAX || this.pins.has(routeKey)
  }

  pin(routeKey: RouteKey, pin: ConnectionPin): void {
    this.pins.get(routeKey)?.unwatch()
    const unwatch = pin.kind === 'tunnel' ? pin.tunnel.watchClose(() => this.end(false)) : () => {}
    this.pins.set(routeKey, { pin, unwatch })
  }

  /** Removes the endpoint's pin. Called when the login request that created it has failed. */
  unpin(routeKey: RouteKey): void {
    this.pins.get(routeKey)?.unwatch()
    this.pins.delete(routeKey)
  }

  /**
   * Closes the client connection because its pinned tunnel is unreachable. The client then
   * reconnects and logs in again.
   */
  abort(): void {
    this.end(true)
  }

  /** Call when the client connection has closed. Returns the pins that it had. */
  releaseAllPins(): readonly (readonly [routeKey: RouteKey, pin: ConnectionPin])[] {
    const releasedPins = Array.from(this.pins, ([routeKey, { pin, unwatch }]) => {
      unwatch()
      return [routeKey, pin] as const
    })
    this.pins.clear()
    return releasedPins
  }
}

/** One request's pinning state while an upstream is being selected. */
export class PinnedRequest {
  /**
   * The pinned client connection. Undefined if several users may share the connection, in which
   * case it is not pinned.
   */
  readonly clientConnection: PinnedConnection | undefined
  /**
   * The connection's existing pin. The request must go there, because that is where the client
   * logged in.
   */
  readonly pin: ConnectionPin | undefined
  private readonly routeKey: RouteKey
  /** The pin to create once the selected upstream has accepted the request. */
  pendingPin: ConnectionPin | undefined
  /** Whether the selected upstream expects the connection id in the head. */
  sendsConnectionId = false

  constructor(routeKey: RouteKey, clientConnection: PinnedConnection | undefined) {
    this.routeKey = routeKey
    this.clientConnection = clientConnection
    this.pin = clientConnection?.getPin(routeKey)
  }

  /** Returns the head for the selected upstream, adding the connection id if it expects one. */
  prepareHead(head: string): string {
    if (!this.sendsConnectionId || this.clientConnection === undefined) return head
    return withConnectionId(head, this.clientConnection.connectionId)
  }

  /** Call when the selected upstream has accepted the request. */
  onStarted(): void {
    if (this.pendingPin !== undefined && this.pin === undefined) {
      this.clientConnection?.pin(this.routeKey, this.pendingPin)
    }
  }

  /**
   * Call when no upstream was found. Returns whether the client connection was closed as a result.
   */
  abandon(): boolean {
    if (this.pin === undefined) {
      this.clientConnection?.unpin(this.routeKey)
      return false
    }
    this.clientConnection?.abort()
    return true
  }
}

/**
 * Tells an agent with the `connection-id` feature that a client connection has closed. The agent
 * closes the matching service connection and resets the stream.
 */
export function endPin(tunnel: PinnableTunnel, connectionId: string): void {
  const head = `OPTIONS * HTTP/1.1\r\nHost: piko\r\n${CONNECTION_CLOSED_HEADER}: true\r\n\r\n`
  tunnel
    .open(NOOP_STREAM_HANDLER)
    ?.write(Buffer.from(withConnectionId(head, connectionId), 'latin1'))
}

/** A stream handler that ignores all events. */
export const NOOP_STREAM_HANDLER: StreamHandler = { data() {}, end() {}, drain() {}, reset() {} }

/**
 * Whether an agent isolates logins between clients. An agent that does not may reuse one client's
 * service connection for another client.
 */
export function isolatesClients({ features }: AgentAnnouncement): boolean {
  return features.has('connection-id') || features.has('connection-per-stream')
}

/** Inserts the connection id as the first header of a complete or partial request head. */
export function withConnectionId(head: string, connectionId: string): string {
  const lineEnd = head.indexOf('\r\n') + 2
  const line = `${CONNECTION_ID_HEADER}: ${connectionId}\r\n`
  return head.slice(0, lineEnd) + line + head.slice(lineEnd)
}
