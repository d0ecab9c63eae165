import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { EndpointStatus } from '#core/protocol/node-queries.ts'
import { admitsAll, findExposure, type Opening } from '../../ingress/access/exposure.ts'
import { NodeExposure } from '../../ingress/access/node-exposure.ts'
import type { AccessMethodName } from '../../ingress/access/rules/settings.ts'
import type { NodeServices } from '../feature.ts'

type Access = Pick<EndpointStatus, 'access' | 'access_description'>

const CREDENTIALS = {
  public: 'no credentials',
  token: 'a token',
  login: 'a login',
  oauth: 'an OAuth token',
  basic: 'a password',
  forward: 'the approval of the auth server',
} as const satisfies Record<AccessMethodName, string>

/**
 * Summarizes what a caller without credentials can reach. Listeners read the description, so it
 * omits the claims and addresses in the operator's rules.
 */
export function describeAnonymousAccess(node: NodeServices, routeKey: RouteKey): Access {
  const input = new NodeExposure(node).getInput(routeKey, node.accessRules.get(routeKey))
  // A client certificate does not make a share private, since it says nothing about the caller.
  const { summary, rules, openings } = findExposure({ ...input, requiresCertificate: false })
  if (summary.level === 'nobody' && openings.length === 0)
    return { access: 'blocked', access_description: 'nobody: an access rule denies all callers' }
  if (openings.length === 0) {
    const credentials = summary.methods.map((method) => CREDENTIALS[method]).join(' or ')
    return { access: 'restricted', access_description: `callers with ${credentials}` }
  }
  if (openings.filter((opening) => !opening.tcp && admitsAll(opening)).length < rules.length) {
    const descriptions = new Set(openings.map(describeOpening))
    return { access: 'mixed', access_description: `anyone ${[...descriptions].join(' or ')}` }
  }
  return input.requiresCertificate && input.isTlsPassthrough !== true
    ? { access: 'mixed', access_description: 'anyone with a client certificate' }
    : { access: 'public', access_description: 'anyone with the URL' }
}

function describeOpening(opening: Opening): string {
  if (opening.kind === 'tcp-port') return 'through a TCP port'
  if (opening.kind === 'forward') return 'whom the auth server admits'
  if (opening.kind === 'preflight') return 'with a CORS preflight request'
  return admitsAll(opening) ? 'on some paths' : 'from some addresses'
}
