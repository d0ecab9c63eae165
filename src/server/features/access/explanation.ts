import { endpointOfHost } from '../../edge/edge-request.ts'
import type { AccessRule, Admission } from '../../access/rules/settings.ts'
import { conditionsOf } from '../../access/rules/claim-conditions.ts'
import { CHOICE_REASONS, chooseRules } from '../../access/rules/rule-choice.ts'
import { publicNeighbour } from '../../access/public-neighbour.ts'
import { choosePath } from '../../hosts/host-paths.ts'
import { isAuthEnabled } from '../../../auth/settings.ts'
import type { NodeServices } from '../feature.ts'

/** A request that an operator asks about. */
export interface Question {
  /** A whole URL, or a path beside `endpoint`. */
  readonly url: string
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
}

export interface Explanation {
  readonly endpointId: string
  readonly tenantId: string
  /** As the service gets it. */
  readonly target: string
  /** Under a host with paths: the one that has chosen the endpoint. */
  readonly hostPath: string | undefined
  /** All that a request for the endpoint can reach. */
  readonly rules: readonly AccessRule[]
  readonly applied: readonly AccessRule[]
  readonly why: string
  /** Who is admitted, in words. */
  readonly admits: string
}

/** The target is taken as written: `URL` would resolve the `..` that rules are wary of. */
const PARTS = /^(?:https?:\/\/([^/?#@]+))?([/?].*)?$/is

const WHO = {
  public: 'everybody',
  token: 'callers with a token',
  login: 'browsers that logged in',
  oauth: 'callers with an OAuth token',
  basic: 'callers with a password',
  forward: 'callers whom the forward server accepts',
} as const satisfies Record<Admission, string>

/** Finds the rules for a request as the proxy port does. A text is the mistake of the question. */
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

/** Whom a rule admits, in words. */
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
