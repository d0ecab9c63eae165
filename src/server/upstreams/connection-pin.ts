import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import { CONNECTION_ID_FIELD, CONNECTION_OVER_FIELD } from '../../protocol/header-fields.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'

/** A tunnel that a login can be bound to. */
export interface PinnableTunnel {
  readonly canOpen: boolean
  open(handler: StreamHandler): Stream | undefined
  /** Calls `gone` when the tunnel ends. The returned call cancels that. */
  watchGone(gone: () => void): () => void
}

/** Where the requests of a login go: a tunnel of this node, or a node that keeps the tunnel. */
export type ConnectionPin =
  | { readonly kind: 'tunnel'; readonly tunnel: PinnableTunnel }
  | { readonly kind: 'node'; readonly nodeId: string }

/** Endpoints that one client connection may log in to. */
const PINS_MAX = 16

/**
 * The logins of a client connection that belong to the connection (http/connection-bound.ts). The
 * service knows the user by *its* connection, which the agent of one tunnel holds: so the requests
 * of the client's connection stay with that tunnel, and the connection ends with it.
 *
 *     client ═══ node ═══ tunnel ═══ agent ═══ service
 *        └───────── one user, one chain ────────┘
 */
export class PinnedConnection {
  /** 128 random bits in hexadecimal. */
  readonly connectionId: string
  /** Ends the client's connection; `atOnce` even if a request is in flight. */
  private readonly end: (atOnce: boolean) => void
  private readonly pins = new Map<RouteKey, { pin: ConnectionPin; unwatch: () => void }>()

  constructor(connectionId: string, end: (atOnce: boolean) => void) {
    this.connectionId = connectionId
    this.end = end
  }

  pinOf(routeKey: RouteKey): ConnectionPin | undefined {
    return this.pins.get(routeKey)?.pin
  }

  /** Whether the endpoint may be logged in to. */
  hasRoom(routeKey: RouteKey): boolean {
    return this.pins.size < PINS_MAX || this.pins.has(routeKey)
  }

  pin(routeKey: RouteKey, pin: ConnectionPin): void {
    this.pins.get(routeKey)?.unwatch()
    const unwatch = pin.kind === 'tunnel' ? pin.tunnel.watchGone(() => this.end(false)) : () => {}
    this.pins.set(routeKey, { pin, unwatch })
  }

  /** The request that was to log in there failed. */
  unpin(routeKey: RouteKey): void {
    this.pins.get(routeKey)?.unwatch()
    this.pins.delete(routeKey)
  }

  /** A request cannot reach its tunnel: closes the connection, and the client logs in again. */
  lost(): void {
    this.end(true)
  }

  /** The client's connection is closed. Returns the pins that it had. */
  closed(): readonly (readonly [routeKey: RouteKey, pin: ConnectionPin])[] {
    const ended = Array.from(this.pins, ([routeKey, { pin, unwatch }]) => {
      unwatch()
      return [routeKey, pin] as const
    })
    this.pins.clear()
    return ended
  }
}

/** The part of one request in a login, while an upstream is sought for it. */
export class PinnedRequest {
  /** Undefined: more than one user may be behind the connection, so that nothing is bound to it. */
  readonly client: PinnedConnection | undefined
  /** Where the request has to go, because the connection has logged in there. */
  readonly pin: ConnectionPin | undefined
  private readonly routeKey: RouteKey
  /** The pin of the request, once the upstream that was picked has taken it. */
  picked: ConnectionPin | undefined
  /** Whether the upstream that was picked reads the connection's id in the head. */
  namesConnection = false

  constructor(routeKey: RouteKey, client: PinnedConnection | undefined) {
    this.routeKey = routeKey
    this.client = client
    this.pin = client?.pinOf(routeKey)
  }

  /** The head for the upstream that was picked. */
  headOf(head: string): string {
    if (!this.namesConnection || this.client === undefined) return head
    return withConnectionId(head, this.client.connectionId)
  }

  /** The upstream that was picked has the request. */
  started(): void {
    if (this.picked !== undefined && this.pin === undefined) {
      this.client?.pin(this.routeKey, this.picked)
    }
  }

  /** No upstream was found. Whether the client's connection was closed for it. */
  abandon(): boolean {
    if (this.pin === undefined) {
      this.client?.unpin(this.routeKey)
      return false
    }
    this.client?.lost()
    return true
  }
}

/**
 * Tells an agent that announced `connection-id` that a client connection is over: it closes what it
 * has bound to it, and resets the stream.
 */
export function endPin(tunnel: PinnableTunnel, connectionId: string): void {
  const head = `OPTIONS * HTTP/1.1\r\nHost: piko\r\n${CONNECTION_OVER_FIELD}: true\r\n\r\n`
  tunnel.open(DISREGARD)?.write(Buffer.from(withConnectionId(head, connectionId), 'latin1'))
}

/** Ignores everything that a stream brings. */
export const DISREGARD: StreamHandler = { data() {}, end() {}, drain() {}, reset() {} }

/** Whether an agent keeps the logins of clients apart; all others share connections among them. */
export function keepsClientsApart({ features }: AgentAnnouncement): boolean {
  return features.has('connection-id') || features.has('connection-per-stream')
}

/** A request head, or its beginning, with the id as its first field. */
export function withConnectionId(head: string, connectionId: string): string {
  const lineEnd = head.indexOf('\r\n') + 2
  const line = `${CONNECTION_ID_FIELD}: ${connectionId}\r\n`
  return head.slice(0, lineEnd) + line + head.slice(lineEnd)
}
