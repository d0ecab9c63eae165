import type { Diagnostic } from '#io/config/schema/section.ts'
import { requestError } from '#io/net/http/local-reply.ts'
import { HostDirectory, type PathTarget } from '../hosts/host-directory.ts'
import type { HostRule } from '../hosts/host-settings.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import { AccessRules } from './rules/access-rules.ts'
import { hasPath } from './rules/rule-selection.ts'
import type { AccessRule } from './rules/settings.ts'

export const SHARED_ORIGIN_DENIED = requestError(
  403,
  'sessions are refused beside a public endpoint of this host: see share_origin',
)

export interface SameOriginEndpointLookup {
  readonly getRules: (endpointId: string) => readonly AccessRule[]
  /** Whether `proxy.auth` allows unauthenticated requests. */
  readonly isAuthDisabled: boolean
}

/**
 * Finds another endpoint on the same host that is public and does not set `share_origin`. To a
 * browser, all endpoints of a path-routed host are one origin, so a public endpoint's scripts could
 * use the other endpoints' login sessions.
 */
export function findPublicSameOriginEndpoint(
  paths: readonly PathTarget[],
  endpointId: string,
  { getRules, isAuthDisabled }: SameOriginEndpointLookup,
): PathTarget | undefined {
  return paths.find((publicNeighbor) => {
    const id = publicNeighbor.endpointId
    const isSameEndpoint = publicNeighbor.isIdFromHostLabel
      ? id.toLowerCase() === endpointId.toLowerCase()
      : id === endpointId
    if (isSameEndpoint || publicNeighbor.sharesOrigin) return false
    const rules = getRules(id)
    return (
      rules.some(({ allow }) => allow.includes('public')) ||
      (isAuthDisabled && rules.every(hasPath))
    )
  })
}

/** Reports hosts on which the configured rules would cause every login session to be rejected. */
export function* validateSharedOrigins(
  { hosts, access }: { hosts: readonly HostRule[]; access: readonly AccessRule[] },
  { isOpen: isAuthDisabled, hasNamespaces }: { isOpen: boolean; hasNamespaces: boolean },
): Generator<Diagnostic> {
  const directory = new HostDirectory(hosts, () => undefined)
  const rules = new AccessRules(access)
  for (const host of new Set(hosts.map((rule) => rule.host))) {
    const { paths = [], tenantId = '' } = directory.findConfigured(host) ?? {}
    const getRules = (id: string): readonly AccessRule[] =>
      rules.get(toRouteKey(hasNamespaces ? tenantId : '', id))
    for (const { endpointId } of paths) {
      if (!getRules(endpointId).some(({ allow }) => allow.includes('login'))) continue
      const publicNeighbor = findPublicSameOriginEndpoint(paths, endpointId, {
        getRules,
        isAuthDisabled,
      })?.endpointId
      if (publicNeighbor === undefined) continue
      const text =
        `hosts: on ${host}, pages of the public endpoint ${publicNeighbor} could use the login ` +
        `sessions of ${endpointId}; move ${publicNeighbor} to its own host, or set share_origin ` +
        'in its host rule'
      yield { at: 'proxy', text }
    }
  }
}
