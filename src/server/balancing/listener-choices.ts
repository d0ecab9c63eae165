import { NO_AFFINITY, parseAffinityMode } from '../../protocol/affinity-mode.ts'
import type { AffinityMode } from '../../protocol/affinity-mode.ts'
import type { EndpointListeners, ListenerTable } from '../../cluster/listener-table.ts'
import { hashText } from '../../cluster/rendezvous.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { fieldValue, type Fields } from '../../http/fields.ts'
import type { EndpointBalancing } from './balancing-rules.ts'
import { listenersFor } from './label-route.ts'
import { ListenerChoice } from './listener-choice.ts'
import { cookieTagOf, mcpTagOf } from './session-fields.ts'
import type { SessionTags } from './session-tags.ts'

export interface ListenerChoicesOptions {
  readonly listeners: ListenerTable
  readonly tags: SessionTags
}

/** A request's client, as reported by trusted proxies. */
interface BalancedClient {
  readonly namedAddress: string
  /** Whether the client uses TLS. */
  readonly isSecure: boolean
}

/** Creates a ListenerSelector for each request that cannot go to just any upstream. */
export class ListenerChoices {
  private readonly options: ListenerChoicesOptions
  /** Caches the parsed affinity mode that each endpoint's listeners request. */
  private readonly modes = new WeakMap<EndpointListeners, AffinityMode>()

  constructor(options: ListenerChoicesOptions) {
    this.options = options
  }

  /** Returns undefined if any upstream may serve the request. */
  of(
    routeKey: RouteKey,
    { affinity: rule, routes }: EndpointBalancing,
    fields: Readonly<Fields>,
    { namedAddress, isSecure }: BalancedClient,
  ): ListenerChoice | undefined {
    const { listeners: table, tags } = this.options
    const listeners = table.of(routeKey)
    const mode = rule ?? this.modeOf(listeners)
    const isUniform = listeners?.isUniform !== false && routes.length === 0
    if (mode.kind === 'none' && isUniform && listeners?.isNetwork !== true) return undefined
    const key = keyOf(mode, fields, namedAddress)
    const keyHash = key === undefined ? undefined : hashText(key)
    const sessionTag = sessionTagOf(mode, fields)
    const isMeant = routes.length > 0 ? listenersFor(routes, fields) : undefined
    return new ListenerChoice({ routeKey, mode, isSecure, tags, keyHash, sessionTag, isMeant })
  }

  private modeOf(listeners: EndpointListeners | undefined): AffinityMode {
    if (listeners === undefined) return NO_AFFINITY
    const known = this.modes.get(listeners)
    if (known !== undefined) return known
    const mode = affinityModeOf(undefined, listeners)
    this.modes.set(listeners, mode)
    return mode
  }
}

/**
 * Returns an endpoint's affinity mode. The operator's rule overrides the mode that its listeners
 * request.
 */
export function affinityModeOf(
  rule: AffinityMode | undefined,
  listeners: EndpointListeners | undefined,
): AffinityMode {
  return rule ?? parseAffinityMode(listeners?.affinity ?? '') ?? NO_AFFINITY
}

function sessionTagOf({ kind, name }: AffinityMode, fields: Readonly<Fields>): string {
  if (kind === 'cookie') return cookieTagOf(fields, name)
  return kind === 'mcp' ? mcpTagOf(fields) : ''
}

/** Returns the affinity key. Requests with the same key go to the same listener. */
function keyOf(
  { kind, name }: AffinityMode,
  fields: Readonly<Fields>,
  clientAddress: string,
): string | undefined {
  if (kind === 'client') return clientAddress
  return kind === 'header' ? fieldValue(fields, name) : undefined
}
