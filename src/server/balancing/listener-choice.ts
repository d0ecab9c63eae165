import type { AffinityMode } from '../../protocol/affinity-mode.ts'
import type { EndpointListeners, ListenerTarget } from '../../cluster/listener-table.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Fields } from '../../http/fields.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import { tagCookie, withMcpTag } from './session-fields.ts'
import type { SessionTags } from './session-tags.ts'

/** The parts of a request that decide about its listener. */
export interface ChoiceFacts {
  readonly routeKey: RouteKey
  readonly mode: AffinityMode
  /** See ListenerSearch. */
  readonly keyHash: number | undefined
  /** Names the listener of the request's session; '' for a request without a session. */
  readonly sessionTag: string
  /** Whether the client speaks TLS. */
  readonly isSecure: boolean
  readonly tags: SessionTags
  /** Whether the request should go to a listener, if one is there for which this is true. */
  readonly isMeant: ((target: ListenerTarget) => boolean) | undefined
}

const ANY = (): boolean => true

/** The choice between the listeners of an endpoint for one request, where it is not free. */
export class ListenerChoice {
  readonly mode: AffinityMode
  readonly keyHash: number | undefined
  /** See ChoiceFacts. */
  readonly isMeant: (target: ListenerTarget) => boolean
  private readonly facts: ChoiceFacts
  /** The listener that got the request last; '' if its node does not tell listeners apart. */
  pickedId = ''
  /** The listeners of a network that could not reach the target of this connection. */
  passedOver: readonly string[] | undefined

  constructor(facts: ChoiceFacts) {
    this.mode = facts.mode
    this.keyHash = facts.keyHash
    this.isMeant = facts.isMeant ?? ANY
    this.facts = facts
  }

  get hasSession(): boolean {
    return this.facts.sessionTag !== ''
  }

  /** Whether no other listener can have the request: its service would not know the session. */
  get isBound(): boolean {
    return this.hasSession && this.mode.kind === 'mcp'
  }

  /** The listener of the request's session; undefined when it is gone. */
  sessionListener(listeners: EndpointListeners): ListenerTarget | undefined {
    const { routeKey, sessionTag, tags } = this.facts
    return tags.find(routeKey, listeners, sessionTag)
  }

  /** The fields of the response, with what leads the client's next requests to this listener. */
  marked(fields: Fields): Fields {
    const { mode, pickedId } = this
    if (pickedId === '' || (mode.kind !== 'mcp' && mode.kind !== 'cookie')) return fields
    const { tags, routeKey, sessionTag, isSecure } = this.facts
    const tag = tags.tagOf(routeKey, pickedId)
    if (mode.kind === 'mcp') return withMcpTag(fields, tag)
    if (tag === sessionTag) return fields
    return [...fields, 'Set-Cookie', tagCookie(mode.name, tag, isSecure)]
  }
}

/**
 * The response to a request of an MCP session whose listener is gone. A client that gets it begins
 * a new session (Model Context Protocol, transports, session management).
 */
export const SESSION_GONE: LocalReply = {
  status: 404,
  error: 'the listener of the session is gone',
  kind: 'request',
  cause: 'no_upstreams',
  json: { jsonrpc: '2.0', error: { code: -32_001, message: 'Session not found' }, id: null },
}
