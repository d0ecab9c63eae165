import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { PortGate } from '#io/auth/gates/port-gate.ts'
import { ANONYMOUS_PREFIX } from '#io/auth/tokens/account.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import { isShare } from '../hosts/share-domain.ts'
import type { AccessRules } from './rules/access-rules.ts'

/** Tells the endpoints of `piko http` and `piko tcp` from production endpoints. */
export class ShareEndpoints {
  private readonly accessRules: Pick<AccessRules, 'sharingRule'>
  private readonly upstreamGate: Pick<PortGate, 'isAuthDisabled'>

  constructor(
    accessRules: Pick<AccessRules, 'sharingRule'>,
    upstreamGate: Pick<PortGate, 'isAuthDisabled'>,
  ) {
    this.accessRules = accessRules
    this.upstreamGate = upstreamGate
  }

  /**
   * Whether only a share's grant can listen on the endpoint: that of an account while sharing is
   * enabled, or the anonymous one of a node without authentication. An endpoint that a production
   * token could serve is never a share, whatever its name. No tunnel is consulted, so the answer
   * also holds for a share that is on another node or has stopped.
   */
  has(routeKey: RouteKey): boolean {
    if (!routeKey.includes('--')) return false
    if (isShare(routeKey)) return this.accessRules.sharingRule !== undefined
    return (
      routeKey.startsWith(ANONYMOUS_PREFIX) &&
      this.upstreamGate.isAuthDisabled &&
      splitRouteKey(routeKey).tenantId === ''
    )
  }
}
