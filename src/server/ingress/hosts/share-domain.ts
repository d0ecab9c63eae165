import type { RouteKey } from '#core/routing-table/route-key.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { isHostLabel } from '#std/host-label.ts'
import { isWithinDomain, normalizeHost } from '#std/host-name.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { isReservedName } from '#std/reserved-name.ts'

const WRONG_HOST_REPLY = requestError(421, 'a share is served only at its host on the share domain')
const SHARES_ONLY_REPLY = requestError(421, 'this domain serves only shares')

/**
 * Enforces `sharing.domain`, which keeps shares away from the cookies of other endpoints. A share
 * has exactly one host, `<endpoint>.<domain>`, so it cannot respond on another share's origin
 * either. Without a domain, every host is allowed.
 */
export class ShareDomain {
  /** Empty if `sharing.domain` is unset. */
  readonly name: string

  constructor(name = '') {
    this.name = name
  }

  /** Whether the endpoint is confined to this domain. */
  serves(routeKey: RouteKey): boolean {
    return this.name !== '' && isShare(routeKey)
  }

  /** Whether a Host header value or wildcard is in this domain. */
  contains(host: string): boolean {
    return this.name !== '' && isWithinDomain(normalizeHost(host), this.name)
  }

  /** Returns a share's host. Undefined for other endpoints, and for an ID that is no DNS label. */
  getHost(routeKey: RouteKey): string | undefined {
    const hasHost = this.serves(routeKey) && isHostLabel(routeKey)
    return hasHost ? `${routeKey.toLowerCase()}.${this.name}` : undefined
  }

  /** Whether the endpoint may respond at a host. */
  allows(host: string, routeKey: RouteKey): boolean {
    return this.serves(routeKey)
      ? normalizeHost(host) === this.getHost(routeKey)
      : !this.contains(host)
  }

  /**
   * Rejects a request whose endpoint may not respond at its host. A TCP port has no host. The TCP
   * route reaches shares from outside the domain, as `piko forward` needs: the node answers that
   * handshake itself, so the share neither receives nor sets headers.
   */
  check(
    { kind, host }: Pick<EdgeRequest, 'kind' | 'host'>,
    routeKey: RouteKey,
  ): LocalReply | undefined {
    if (kind === 'tcp-port' || this.allows(host, routeKey)) return undefined
    if (kind === 'tcp-websocket' && !this.contains(host)) return undefined
    return isShare(routeKey) ? WRONG_HOST_REPLY : SHARES_ONLY_REPLY
  }
}

/** Whether the endpoint has an account's name. A tenant's own namespace has no such names. */
export function isShare(routeKey: RouteKey): boolean {
  return isReservedName(routeKey) && splitRouteKey(routeKey).tenantId === ''
}
