import { endpointOfHost } from '../../edge/edge-request.ts'
import type { AccessRule, Admission } from '../../access/rules/settings.ts'
import { conditionsOf } from '../../access/rules/claim-conditions.ts'
import { CHOICE_REASONS, chooseRules } from '../../access/rules/rule-choice.ts'
import { publicNeighbour } from '../../access/public-neighbour.ts'
import { choosePath } from '../../hosts/host-paths.ts'
import { isAuthEnabled } from '../../../auth/settings.ts'
import type { NodeServices } from '../feature.ts'

/** The hypothetical request that an operator wants explained. */
export interface Question {
  /** A full URL, or just a path if `endpoint` is given. */
  readonly url: string
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
}

export interface Explanation {
  readonly endpointId: string
  readonly tenantId: string
  /** The request target as the service would receive it. */
  readonly target: string
  /** For a host with path-based routing, the path prefix that selected the endpoint. */
  readonly hostPath: string | undefined
  /** All rules that can apply to some request for the endpoint. */
  readonly rules: readonly AccessRule[]
  readonly applied: readonly AccessRule[]
  readonly why: string
  /** A human-readable description of who is allowed. */
  readonly admits: string
}

/**
 * Splits a URL into host and target without normalizing it. `URL` would resolve `..` segments,
 * which access rules treat as suspicious.
 */
const PARTS = /^(?:https?:\/\/([^/?#@]+))?([/?].*)?$/is

const WHO = {
  public: 'everybody',
  token: 'callers with a token',
  login: 'browsers that logged in',
  oauth: 'callers with an OAuth token',
  basic: 'callers with a password',
  forward: 'callers whom the forward server accepts',
} as const satisfies Record<Admission, string>

/**
 * Finds the rules that the proxy port would apply to a request. Returns an error message if the
 * query is invalid.
 */
export function explain(node: NodeServices, question: Question): Explanation | string {
  const { hosts, tenants, accessRules, authentication } = node
  const [whole, host = '', rest = ''] = PARTS.exec(question.url) ?? []
  if (whole === undefined) return 'url must be like https://shop.example.com/cart, or a path'
  const written = rest.startsWith('/') ? rest : `/${rest}`
  const tcpId = /^\/_piko\/v1\/tcp\/([^/?]+)(?:\?|$)/.exec(written)?.[1]
  const named = tcpId ?? (question.endpoint || undefined)
  const ofHost = named === undefined ? hosts.find(host) : undefined
  const chosen = ofHost?.paths && choosePath(ofHost.paths, written)
  if (chosen && !('mount' in chosen)) return `a request gets ${chosen.status}: ${chosen.error}`
  const target = chosen?.mount.target ?? written
  const endpointId = named ?? (chosen?.endpoint ?? ofHost)?.endpointId ?? endpointOfHost(host)
  if (endpointId === undefined) return 'the url names no endpoint; give the endpoint, too'
  const tenantId = ofHost?.tenantId || question.tenant || authentication.proxy.tenantOf(host)
  const rulesOf = (id: string): readonly AccessRule[] =>
    accessRules.of(tenants.routeKeyOf(tenantId, id))
  const rules = rulesOf(endpointId)
  const choice = chooseRules(rules, { target, isTcp: tcpId !== undefined, fields: [] })
  const ofPort = authentication.proxy.isOpen ? WHO.public : WHO.token
  const takesLinks = node.config.proxy.links && tcpId === undefined
  const parts = [
    ...choice.rules.map((rule) => admitted(rule)),
    ...(choice.fallsBack ? [ofPort] : []),
  ].map((part) => (takesLinks ? part.replace(WHO.token, '$& or a link') : part))
  const isClosed = choice.why === 'http-only' || parts.includes('nobody')
  const narrow = [...new Set(parts)].filter((part) => part !== WHO.public)
  const admits = isClosed ? 'nobody' : narrow.join('; of those only ') || WHO.public
  const isOpen = !isAuthEnabled(node.config.proxy.auth)
  const beside = publicNeighbour(ofHost?.paths ?? [], endpointId, { rulesOf, isOpen })?.endpointId
  const barsSessions = beside !== undefined && narrow.length > 0
  const note = barsSessions ? `; logins and links are refused, since ${beside} is public` : ''
  const why = CHOICE_REASONS[choice.why] + note
  const hostPath = chosen && (chosen.mount.prefix || '/')
  return { endpointId, tenantId, target, hostPath, rules, applied: choice.rules, why, admits }
}

/** Returns a human-readable description of who a rule allows. */
export function admitted(rule: AccessRule): string {
  const { allow, networks, rate, scopes } = rule
  if (allow.length === 0) return 'nobody'
  return [
    allow.map((way) => WHO[way]).join(' or '),
    ...conditionsOf(rule.claims).map(({ name, values }) => `with ${name} ${values.join(' or ')}`),
    ...(scopes.length === 0 ? [] : [`with the scopes ${scopes.join(' and ')}`]),
    ...(networks.length === 0 ? [] : [`from ${networks.join(' or ')}`]),
    ...(rate === '' ? [] : [`up to ${rate}`]),
  ].join(', ')
}
