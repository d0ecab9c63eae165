import { NO_AFFINITY, parseAffinityMode } from '../../announcement/affinity-mode.ts'
import type { AffinityMode } from '../../announcement/affinity-mode.ts'
import type { EndpointListeners, ListenerTable } from '../../cluster/listener-table.ts'
import { hashText } from '../../cluster/rendezvous.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { fieldValue, type Fields } from '../../http/fields.ts'
import { parseHostPort } from '../../std/host-port.ts'
import type { BalancingRules } from './balancing-rules.ts'
import { listenersFor } from './label-route.ts'
import { ListenerChoice } from './listener-choice.ts'
import { cookieTagOf, mcpTagOf } from './session-fields.ts'
import type { SessionTags } from './session-tags.ts'

export interface ListenerChoicesOptions {
  readonly rules: BalancingRules
  readonly listeners: ListenerTable
  readonly tags: SessionTags
}

/** A request, as far as it decides about its listener. */
export interface BalancedRequest {
  readonly fields: Readonly<Fields>
  /** As trusted proxies name it. */
  readonly clientAddress: () => string
  /** Whether the client speaks TLS. */
  readonly isSecure: () => boolean
}

/** Finds out for which requests the choice of a listener is not free. */
export class ListenerChoices {
  private readonly options: ListenerChoicesOptions
  /** What the listeners of each endpoint ask for, read once. */
  private readonly modes = new WeakMap<EndpointListeners, AffinityMode>()

  constructor(options: ListenerChoicesOptions) {
    this.options = options
  }

  /** Undefined for nearly all requests: any upstream may have them. */
  of(routeKey: RouteKey, request: BalancedRequest): ListenerChoice | undefined {
    const { rules, listeners: table, tags } = this.options
    const rule = rules.affinityOf(routeKey)
    const routes = rules.routesOf(routeKey)
    const listeners = table.of(routeKey)
    if (rule === undefined && listeners === undefined && routes.length === 0) return undefined
    const mode = rule ?? this.modeOf(listeners)
    const isUniform = listeners?.isUniform !== false && routes.length === 0
    if (mode.kind === 'none' && isUniform) return undefined
    const { isSecure, fields } = request
    const { keyHash, sessionTag } = commonalityOf(request, mode)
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

/** The affinity of an endpoint: that of the operator's rule, else that of its listeners. */
export function affinityModeOf(
  rule: AffinityMode | undefined,
  listeners: EndpointListeners | undefined,
): AffinityMode {
  return rule ?? parseAffinityMode(listeners?.affinity ?? '') ?? NO_AFFINITY
}

/** What the request has in common with those that its listener has got. */
function commonalityOf(
  request: BalancedRequest,
  mode: AffinityMode,
): { readonly keyHash: number | undefined; readonly sessionTag: string } {
  const { fields } = request
  if (mode.kind === 'cookie') {
    return { keyHash: undefined, sessionTag: cookieTagOf(fields, mode.name) }
  }
  if (mode.kind === 'mcp') return { keyHash: undefined, sessionTag: mcpTagOf(fields) }
  const key = keyOf(request, mode)
  return { keyHash: key === undefined ? undefined : hashText(key), sessionTag: '' }
}

function keyOf(request: BalancedRequest, { kind, name }: AffinityMode): string | undefined {
  if (kind === 'client') return withoutPort(request.clientAddress())
  return kind === 'header' ? fieldValue(request.fields, name) : undefined
}

/** Some proxies write the client's port into X-Forwarded-For: it differs for each connection. */
function withoutPort(address: string): string {
  return address.includes(':') ? (parseHostPort(address)?.host ?? address) : address
}
