import type { AffinityMode } from '#core/protocol/affinity-mode.ts'
import type { EndpointListeners, ListenerTarget } from '#core/routing-table/listener-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { RawHeaders } from '#core/http/headers.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import { formatTagCookie, withMcpTag } from './session-headers.ts'
import type { SessionTags } from './session-tags.ts'

/** The request attributes that determine which listener serves it. */
export interface SelectorOptions {
  readonly routeKey: RouteKey
  readonly mode: AffinityMode
  /** The hash of the affinity key, if any. See ListenerCriteria. */
  readonly keyHash: number | undefined
  /** Identifies the listener that holds the request's session. Empty if there is no session. */
  readonly sessionTag: string
  /** Whether the client uses TLS. */
  readonly isSecure: boolean
  readonly tags: SessionTags
  /**
   * Matches the preferred listeners for the request. If no listener matches, any listener may be
   * used.
   */
  readonly isPreferred: ((target: ListenerTarget) => boolean) | undefined
}

const MATCH_ALL = (): boolean => true

/**
 * Per-request listener selection state, for endpoints with session affinity, label routes, weights
 * or priorities.
 */
export class ListenerSelector {
  readonly mode: AffinityMode
  readonly keyHash: number | undefined
  /** Matches the preferred listeners for the request, as selected by label routes. */
  readonly isPreferred: (target: ListenerTarget) => boolean
  private readonly options: SelectorOptions
  /**
   * The listener that the request was last sent to. Empty if its node does not advertise individual
   * listeners.
   */
  selectedListenerId = ''
  /**
   * For a network endpoint, the listeners that already failed to reach the requested target and
   * must not be retried.
   */
  excludedListenerIds: readonly string[] | undefined

  constructor(options: SelectorOptions) {
    this.mode = options.mode
    this.keyHash = options.keyHash
    this.isPreferred = options.isPreferred ?? MATCH_ALL
    this.options = options
  }

  get hasSession(): boolean {
    return this.options.sessionTag !== ''
  }

  /**
   * Whether the request must go to the listener that holds its MCP session. Other instances of the
   * service would not recognize the session.
   */
  get requiresSessionListener(): boolean {
    return this.hasSession && this.mode.kind === 'mcp'
  }

  /** Returns the listener that holds the request's session, or undefined if it has disconnected. */
  findSessionListener(listeners: EndpointListeners): ListenerTarget | undefined {
    const { routeKey, sessionTag, tags } = this.options
    return tags.find(routeKey, listeners, sessionTag)
  }

  /**
   * Adds the affinity tag to the response headers, so that the client's next requests reach the
   * same listener.
   */
  addAffinityTag(headers: RawHeaders): RawHeaders {
    const { mode, selectedListenerId } = this
    if (selectedListenerId === '' || (mode.kind !== 'mcp' && mode.kind !== 'cookie')) return headers
    const { tags, routeKey, sessionTag, isSecure } = this.options
    const tag = tags.getTag(routeKey, selectedListenerId)
    if (mode.kind === 'mcp') return withMcpTag(headers, tag)
    if (tag === sessionTag) return headers
    return [...headers, 'Set-Cookie', formatTagCookie(mode.name, tag, isSecure)]
  }
}

/**
 * The reply for an MCP session whose listener has disconnected. It makes the client start a new
 * session (Model Context Protocol, transports, session management).
 */
export const SESSION_GONE: LocalReply = {
  status: 404,
  error: 'the listener of the session is gone',
  kind: 'request',
  cause: 'no_upstreams',
  json: { jsonrpc: '2.0', error: { code: -32_001, message: 'Session not found' }, id: null },
}
