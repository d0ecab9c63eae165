import { NO_AFFINITY, parseAffinityMode } from '#core/protocol/affinity-mode.ts'
import type { AffinityMode } from '#core/protocol/affinity-mode.ts'
import type { EndpointListeners, ListenerTable } from '#core/routing-table/listener-table.ts'
import { hashString } from '#core/routing-table/rendezvous.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { headerValue, type RawHeaders } from '#core/http/headers.ts'
import type { EndpointBalancing } from './balancing-rules.ts'
import { buildListenerFilter } from './label-route.ts'
import { ListenerSelector } from './listener-selector.ts'
import { readCookieTag, readMcpTag } from './session-headers.ts'
import type { SessionTags } from './session-tags.ts'

export interface ListenerSelectorsOptions {
  readonly listeners: ListenerTable
  readonly tags: SessionTags
}

/** A request's client, as reported by trusted proxies. */
interface BalancingClientInfo {
  readonly clientIp: string
  /** Whether the client uses TLS. */
  readonly isSecure: boolean
}

/**
 * Creates a ListenerSelector for requests that are subject to affinity, label routes, weights or
 * priorities.
 */
export class ListenerSelectors {
  private readonly options: ListenerSelectorsOptions
  /** Caches the parsed affinity mode that each endpoint's listeners request. */
  private readonly affinityModeCache = new WeakMap<EndpointListeners, AffinityMode>()

  constructor(options: ListenerSelectorsOptions) {
    this.options = options
  }

  /** Returns undefined if any upstream may serve the request. */
  forRequest(
    routeKey: RouteKey,
    { affinity: affinityMode, routes }: EndpointBalancing,
    headers: Readonly<RawHeaders>,
    { clientIp, isSecure }: BalancingClientInfo,
  ): ListenerSelector | undefined {
    const { listeners: listenerTable, tags } = this.options
    const listeners = listenerTable.get(routeKey)
    const mode = affinityMode ?? this.getRequestedAffinityMode(listeners)
    const isUniform = listeners?.isUniform !== false && routes.length === 0
    if (mode.kind === 'none' && isUniform && listeners?.isNetwork !== true) return undefined
    const key = getAffinityKey(mode, headers, clientIp)
    const keyHash = key === undefined ? undefined : hashString(key)
    const sessionTag = readSessionTag(mode, headers)
    const isPreferred = routes.length > 0 ? buildListenerFilter(routes, headers) : undefined
    return new ListenerSelector({
      routeKey,
      mode,
      isSecure,
      tags,
      keyHash,
      sessionTag,
      isPreferred,
    })
  }

  private getRequestedAffinityMode(listeners: EndpointListeners | undefined): AffinityMode {
    if (listeners === undefined) return NO_AFFINITY
    const cached = this.affinityModeCache.get(listeners)
    if (cached !== undefined) return cached
    const mode = resolveAffinityMode(undefined, listeners)
    this.affinityModeCache.set(listeners, mode)
    return mode
  }
}

/**
 * Returns an endpoint's affinity mode. The operator's rule overrides the mode that its listeners
 * request.
 */
export function resolveAffinityMode(
  affinityMode: AffinityMode | undefined,
  listeners: EndpointListeners | undefined,
): AffinityMode {
  return affinityMode ?? parseAffinityMode(listeners?.affinity ?? '') ?? NO_AFFINITY
}

function readSessionTag({ kind, name }: AffinityMode, headers: Readonly<RawHeaders>): string {
  if (kind === 'cookie') return readCookieTag(headers, name)
  return kind === 'mcp' ? readMcpTag(headers) : ''
}

/** Returns the affinity key. Requests with the same key go to the same listener. */
function getAffinityKey(
  { kind, name }: AffinityMode,
  headers: Readonly<RawHeaders>,
  clientAddress: string,
): string | undefined {
  if (kind === 'client') return clientAddress
  return kind === 'header' ? headerValue(headers, name) : undefined
}
