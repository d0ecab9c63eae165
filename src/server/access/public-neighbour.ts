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
  /** Whether `proxy.auth` admits everybody. */
  readonly isOpen: boolean
}

/**
 * The endpoints of a host with paths are one origin to browsers, so the scripts of each can use the
 * sessions of all. This finds one beside `endpointId` that is public without `share_origin`.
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

/** Hosts at which the rules of the file already show that every login would be refused. */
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
        `hosts: at ${host}, the pages of the public endpoint ${other} could use the logins of ` +
        `${endpointId}; give it a host of its own, or set share_origin in its rule`
      yield { at: 'proxy', text }
    }
  }
}
