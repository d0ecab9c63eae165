import type { Diagnostic } from '../../config/schema/section.ts'
import { requestError } from '../../net/http/local-reply.ts'
import { HostDirectory, type PathTarget } from '../hosts/host-directory.ts'
import type { HostRule } from '../hosts/host-settings.ts'
import { routeKeyOf } from '../tenants/route-key.ts'
import { AccessRules } from './rules/access-rules.ts'
import { hasPath } from './rules/rule-choice.ts'
import type { AccessRule } from './rules/settings.ts'

export const PUBLIC_NEIGHBOUR = requestError(
  403,
  'sessions are refused beside a public endpoint of this host: see share_origin',
)

export interface Neighbourhood {
  readonly rulesOf: (endpointId: string) => readonly AccessRule[]
  /** Whether `proxy.auth` allows unauthenticated requests. */
  readonly isOpen: boolean
}

/**
 * Finds another endpoint on the same host that is public and does not set `share_origin`. To a
 * browser, all endpoints of a path-routed host are one origin, so scripts from any of them can use
 * the sessions of all.
 */
export function publicNeighbour(
  paths: readonly PathTarget[],
  endpointId: string,
  { rulesOf, isOpen }: Neighbourhood,
): PathTarget | undefined {
  return paths.find((other) => {
    const id = other.endpointId
    const isSame = other.hasLabel
      ? id.toLowerCase() === endpointId.toLowerCase()
      : id === endpointId
    if (isSame || other.sharesOrigin) return false
    const rules = rulesOf(id)
    return rules.some(({ allow }) => allow.includes('public')) || (isOpen && rules.every(hasPath))
  })
}

/** Reports hosts on which the configured rules would cause every login session to be rejected. */
export function* sharedOriginMistakes(
  { hosts, access }: { hosts: readonly HostRule[]; access: readonly AccessRule[] },
  { isOpen, hasNamespaces }: { isOpen: boolean; hasNamespaces: boolean },
): Generator<Diagnostic> {
  const directory = new HostDirectory(hosts, () => undefined)
  const rules = new AccessRules(access)
  for (const host of new Set(hosts.map((rule) => rule.host))) {
    const { paths = [], tenantId = '' } = directory.findConfigured(host) ?? {}
    const rulesOf = (id: string): readonly AccessRule[] =>
      rules.of(routeKeyOf(hasNamespaces ? tenantId : '', id))
    for (const { endpointId } of paths) {
      if (!rulesOf(endpointId).some(({ allow }) => allow.includes('login'))) continue
      const other = publicNeighbour(paths, endpointId, { rulesOf, isOpen })?.endpointId
      if (other === undefined) continue
      const text =
        `hosts: on ${host}, pages of the public endpoint ${other} could use the login ` +
          `sessions of ${endpointId}; move it to its own host, or set share_origin in its rule`
      yield { at: 'proxy', text }
    }
  }
}
