import { endpointFromHost } from '../../ingress/edge/edge-request.ts'
import type { AccessRule, AccessMethodName } from '../../ingress/access/rules/settings.ts'
import { parseClaimConditions } from '../../ingress/access/rules/claim-conditions.ts'
import { SELECTION_REASONS, selectRules } from '../../ingress/access/rules/rule-selection.ts'
import { findPublicSameOriginEndpoint } from '../../ingress/access/public-neighbour.ts'
import { matchHostPath } from '../../ingress/hosts/host-paths.ts'
import { isAuthEnabled } from '#io/auth/settings.ts'
import { type ApiError, invalidRequestError } from '../../admin/api/api-error.ts'
import type { NodeServices } from '../feature.ts'

/** A hypothetical request for which an operator wants to know which access rules apply. */
export interface ExplainQuery {
  /** A full URL, or just a path if `endpoint` is given. */
  readonly url: string
  readonly endpoint?: string | undefined
  readonly tenant?: string | undefined
}

export interface Explanation {
  readonly endpointId: string
  readonly tenantId: string
  /** The request target (path and query) as the upstream service would receive it. */
  readonly target: string
  /** For a host with path-based routing, the path prefix that selected the endpoint. */
  readonly hostPath: string | undefined
  /** All access rules that match the endpoint, regardless of the request. */
  readonly rules: readonly AccessRule[]
  readonly appliedRules: readonly AccessRule[]
  readonly why: string
  /** A human-readable description of who is allowed. */
  readonly admits: string
}

/**
 * Splits a URL into host and target without normalizing it. `URL` would resolve `..` segments,
 * which access rules treat as suspicious.
 */
const URL_PATTERN = /^(?:https?:\/\/([^/?#@]+))?([/?].*)?$/is

const INVALID_URL_ERROR = invalidRequestError(
  'url must be like https://shop.example.com/cart, or a path',
)
const NO_ENDPOINT_ERROR = invalidRequestError(
  'the URL does not map to an endpoint; also pass "endpoint"',
)

const CALLER_DESCRIPTIONS = {
  public: 'everybody',
  token: 'callers with a token',
  login: 'logged-in browsers',
  oauth: 'callers with an OAuth token',
  basic: 'callers with a password',
  forward: 'callers accepted by the forward auth server',
} as const satisfies Record<AccessMethodName, string>

/**
 * Finds the rules that the proxy port would apply to a request. Returns an error message if the
 * query is invalid.
 */
export function explain(node: NodeServices, query: ExplainQuery): Explanation | ApiError {
  const { hosts, tenants, accessRules, authentication } = node
  const [fullMatch, host = '', rest = ''] = URL_PATTERN.exec(query.url) ?? []
  if (fullMatch === undefined) return INVALID_URL_ERROR
  const rawTarget = rest.startsWith('/') ? rest : `/${rest}`
  const tcpId = /^\/_piko\/v1\/tcp\/([^/?]+)(?:\?|$)/.exec(rawTarget)?.[1]
  const explicitId = tcpId ?? (query.endpoint || undefined)
  const hostTarget = explicitId === undefined ? hosts.find(host) : undefined
  const pathMatch = hostTarget?.paths && matchHostPath(hostTarget.paths, rawTarget)
  if (pathMatch && !('mount' in pathMatch))
    return invalidRequestError(`a request gets ${pathMatch.status}: ${pathMatch.error}`)
  const target = pathMatch?.mount.target ?? rawTarget
  const endpointId =
    explicitId ?? (pathMatch?.endpoint ?? hostTarget)?.endpointId ?? endpointFromHost(host)
  if (endpointId === undefined) return NO_ENDPOINT_ERROR
  const tenantId =
    hostTarget?.tenantId || query.tenant || authentication.proxyGate.findTenantByHost(host)
  const kind = tcpId === undefined ? 'http' : 'tcp-websocket'
  const rejection = node.shareDomain.check({ kind, host }, tenants.toRouteKey(tenantId, endpointId))
  if (host !== '' && rejection)
    return invalidRequestError(`a request gets ${rejection.status}: ${rejection.error}`)
  const getRules = (id: string): readonly AccessRule[] =>
    accessRules.get(tenants.toRouteKey(tenantId, id))
  const rules = getRules(endpointId)
  const ruleSelection = selectRules(rules, { target, kind, headers: [] })
  // Tenants' keys alone do not make the proxy port require a token.
  const isAuthDisabled = !isAuthEnabled(node.config.proxy.auth)
  const defaultDescription = isAuthDisabled ? CALLER_DESCRIPTIONS.public : CALLER_DESCRIPTIONS.token
  const acceptsShareLinks = node.config.proxy.links && tcpId === undefined
  const ruleDescriptions = [
    ...ruleSelection.rules.map((rule) => describeAllowed(rule)),
    ...(ruleSelection.fallsBackToProxyAuth ? [defaultDescription] : []),
  ].map((part) =>
    acceptsShareLinks ? part.replace(CALLER_DESCRIPTIONS.token, '$& or a link') : part,
  )
  const deniesEveryone = ruleSelection.reason === 'http-only' || ruleDescriptions.includes('nobody')
  const restrictions = [...new Set(ruleDescriptions)].filter(
    (part) => part !== CALLER_DESCRIPTIONS.public,
  )
  const admits = deniesEveryone
    ? 'nobody'
    : restrictions.join('; restricted to ') || CALLER_DESCRIPTIONS.public
  const publicNeighborId = findPublicSameOriginEndpoint(hostTarget?.paths ?? [], endpointId, {
    getRules,
    isAuthDisabled,
  })?.endpointId
  const rejectsSessions = publicNeighborId !== undefined && restrictions.length > 0
  const note = rejectsSessions
    ? '; login sessions and share links are rejected, because the public endpoint ' +
      `${publicNeighborId} shares this host`
    : ''
  const isShared = ruleSelection.rules.some((rule) => rule === accessRules.sharingRule)
  const origin = isShared ? '; sharing.enabled adds the rule for public-*--*' : ''
  const reason =
    isShared && ruleSelection.reason === 'http-only'
      ? 'sharing.http_only admits HTTP requests only'
      : SELECTION_REASONS[ruleSelection.reason]
  const impliedBy = ruleSelection.rules.at(-1)?.impliedBy
  const why = reason + origin + (impliedBy ? `; it is implied by ${impliedBy}` : '') + note
  const hostPath = pathMatch && (pathMatch.mount.prefix || '/')
  return {
    endpointId,
    tenantId,
    target,
    hostPath,
    rules,
    appliedRules: ruleSelection.rules,
    why,
    admits,
  }
}

/** Returns a human-readable description of who is allowed by a rule. */
export function describeAllowed(rule: AccessRule): string {
  const { allow, networks, rate, scopes } = rule
  if (allow.length === 0) return 'nobody'
  return [
    allow.map((method) => CALLER_DESCRIPTIONS[method]).join(' or '),
    ...parseClaimConditions(rule.claims).map(
      ({ name, values }) => `with ${name} ${values.join(' or ')}`,
    ),
    ...(scopes.length === 0 ? [] : [`with the scopes ${scopes.join(' and ')}`]),
    ...(networks.length === 0 ? [] : [`from ${networks.join(' or ')}`]),
    ...(rate === '' ? [] : [`up to ${rate}`]),
  ].join(', ')
}
