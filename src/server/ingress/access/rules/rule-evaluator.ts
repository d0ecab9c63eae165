import { DENIALS } from '#io/auth/gates/denial.ts'
import { whenResolved } from '#io/auth/gates/port-gate.ts'
import type { RevokedTokens } from '#io/auth/tokens/revoked-tokens.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { headerValue } from '#core/http/headers.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { AccessCheck } from '../access-check.ts'
import type { AccessMethod, AuthResult } from '../access-method.ts'
import type { Verdict } from '../access-request.ts'
import type { Caller } from '../caller.ts'
import {
  getGrant,
  hasBearerToken,
  hasNoVerificationKeys,
  type ProxyTokenAuth,
} from '../proxy-token-auth.ts'
import { authorizesClients, checkTokenExemption, HTTP_SERVICE_DENIED } from '../tcp-port.ts'
import { findUnmetCondition } from './claim-conditions.ts'
import type { AccessRule, AccessMethodName } from './settings.ts'

export interface RuleEvaluatorOptions {
  readonly methods: ReadonlyMap<string, AccessMethod>
  readonly token: ProxyTokenAuth
  readonly revokedTokens: Pick<RevokedTokens, 'has'>
  readonly hasUpstreams: (routeKey: RouteKey) => boolean
  readonly mayServeHttp: (routeKey: RouteKey) => boolean
}

/** The reason one of a rule's access methods rejected a request. */
interface RuleRejection {
  readonly reply: LocalReply
  /** The rejected caller, for the access log. */
  readonly caller?: Caller | undefined
}

const ACCESS_DENIED = requestError(403, 'access denied')
const ADDRESS_NOT_ALLOWED = requestError(403, 'access denied from this address')
const CLAIMS_NOT_MET = requestError(403, 'access denied to this caller')
const REAUTHENTICATION_REQUIRED = requestError(
  401,
  'the session has ended, or the rule asks for more than was shown at the opening',
)

/**
 * Evaluates one access rule for a request, except for its rate limit.
 *
 *     networks ─▶ public, preflight ─▶ each method in allow: identify ─▶ revocation ─▶ claims
 *                                      if all fail: the first rejection, else the challenges
 */
export class RuleEvaluator {
  private readonly options: RuleEvaluatorOptions
  private readonly cidrsByRule = new WeakMap<AccessRule, CidrSet>()

  constructor(options: RuleEvaluatorOptions) {
    this.options = options
  }

  /** Evaluates the rule. On success, adds the accepted credentials to `check.authResults`. */
  evaluate(check: AccessCheck, rule: AccessRule): Verdict | Promise<Verdict> {
    if (!this.isInAllowedCidrs(check, rule)) return ADDRESS_NOT_ALLOWED
    if (rule.allow.includes('public')) return this.options.token.rejectInvalidToken(check)
    if (rule.preflight && isPreflight(check.request)) return undefined
    if (rule.allow.length === 0 || check.request.kind === 'tls') return ACCESS_DENIED
    if (check.request.kind === 'tcp-port') return this.checkTcpPort(check, rule)
    return this.tryMethodsFrom(0, check, rule, undefined)
  }

  /**
   * Checks the listeners that an admitted TCP port connection is about to be sent to. They may have
   * changed while the connection was held or retried. See `Route.checkListeners`.
   */
  checkListeners({ ruleSelection, routeKey }: AccessCheck): Verdict | 'unknown' {
    if (ruleSelection.rules.every(({ allow }) => allow.includes('public'))) return undefined
    if (!this.options.hasUpstreams(routeKey)) return 'unknown'
    return this.options.mayServeHttp(routeKey) ? HTTP_SERVICE_DENIED : undefined
  }

  /**
   * Evaluates a rule that allows `token` for a TCP port connection. The listener's protocol is left
   * to `checkListeners` if the endpoint has no listener yet. It is not checked again for an open
   * connection that such a rule admitted.
   */
  private checkTcpPort({ port, originalCheck, routeKey }: AccessCheck, rule: AccessRule): Verdict {
    const currentPort = port?.()
    if (currentPort === undefined || !authorizesClients(currentPort)) return ACCESS_DENIED
    const needsProtocolCheck =
      originalCheck === undefined
        ? this.options.hasUpstreams(routeKey)
        : !originalCheck.ruleSelection.rules.some(({ allow }) => allow.includes('token'))
    return checkTokenExemption(rule, needsProtocolCheck && this.options.mayServeHttp(routeKey))
  }

  private isInAllowedCidrs(
    { clientAddress, isAddressUnverified }: AccessCheck,
    rule: AccessRule,
  ): boolean {
    if (rule.networks.length === 0) return true
    let allowedCidrs = this.cidrsByRule.get(rule)
    if (allowedCidrs === undefined)
      this.cidrsByRule.set(rule, (allowedCidrs = new CidrSet(rule.networks)))
    return !isAddressUnverified && allowedCidrs.includes(clientAddress)
  }

  private tryMethodsFrom(
    index: number,
    check: AccessCheck,
    rule: AccessRule,
    firstRejection: RuleRejection | undefined,
  ): Verdict | Promise<Verdict> {
    const methodName = rule.allow[index]
    if (methodName === undefined) {
      check.caller = firstRejection?.caller
      return firstRejection?.reply ?? this.challenge(check, rule)
    }
    const tryNextMethod = (refusal: RuleRejection | undefined): Verdict | Promise<Verdict> =>
      this.tryMethodsFrom(index + 1, check, rule, firstRejection ?? refusal)
    return whenResolved(this.identify(methodName, check, rule), (result) => {
      if (result === undefined || 'status' in result)
        return tryNextMethod(result && { reply: result })
      const { caller } = result
      if (caller !== undefined && this.options.revokedTokens.has(caller, check.tenantId)) {
        // Only an open connection gets the revocation error. A new request gets an authentication
        // challenge, so that the browser logs in again.
        return tryNextMethod(check.originalCheck && { reply: DENIALS['revoked-token'], caller })
      }
      const claimRejection = this.checkClaims(result, check, rule)
      if (claimRejection !== undefined) {
        // A share link that lacks the claims must not keep its holder from logging in.
        const isShareLink = methodName === 'token' && getGrant(check)?.link !== undefined
        return tryNextMethod(isShareLink && rule.allow.length > 1 ? undefined : claimRejection)
      }
      check.authResults = [...check.authResults, result]
      check.caller ??= caller
      return undefined
    })
  }

  /**
   * Authenticates with one method. An invalid token is not rejected here, because it may be meant
   * for another method. `challenge` reports it if all methods fail.
   */
  private identify(
    methodName: AccessMethodName,
    check: AccessCheck,
    rule: AccessRule,
  ): ReturnType<AccessMethod['identify']> {
    if (methodName === 'token')
      return hasNoVerificationKeys(check)
        ? methodNotConfigured(methodName)
        : this.options.token.getAuthResult(check)
    if (check.originalCheck !== undefined) {
      return check.originalCheck.authResults.find(
        (authResult) => authResult.method === methodName && authResult.satisfies?.(rule) !== false,
      )
    }
    const method = this.options.methods.get(methodName)
    return method === undefined ? methodNotConfigured(methodName) : method.identify(check, rule)
  }

  private checkClaims(
    { method: methodName, caller }: AuthResult,
    check: AccessCheck,
    rule: AccessRule,
  ): RuleRejection | undefined {
    const unmetCondition = findUnmetCondition(rule.claims, caller)
    if (unmetCondition === undefined) return undefined
    const isEmailUnverified = unmetCondition.name === 'email' && caller?.email === undefined
    const issuerSuffix = caller?.issuer ? ` of ${caller.issuer}` : ''
    const claimLabel = `the claim ${unmetCondition.name}${issuerSuffix}`
    const detail = isEmailUnverified
      ? `${claimLabel} is missing or unverified (see email_verified and trust_email)`
      : `${claimLabel} does not match any of the values that the rule requires`
    const customReply =
      caller && this.options.methods.get(methodName)?.buildDenialReply?.(check, caller, rule)
    return { reply: { ...(customReply ?? CLAIMS_NOT_MET), detail }, caller }
  }

  private challenge(check: AccessCheck, rule: AccessRule): LocalReply | Promise<LocalReply> {
    const { methods, token } = this.options
    let tokenDenial = rule.allow.includes('token') ? token.authorize(check) : undefined
    if (tokenDenial !== undefined && hasBearerToken(check)) return tokenDenial
    if (check.originalCheck !== undefined)
      return (check.shareLinkRejection && tokenDenial) ?? REAUTHENTICATION_REQUIRED
    const replies = rule.allow.flatMap(
      (methodName) => methods.get(methodName)?.challenge(check, rule) ?? [],
    )
    // A share link's error must not replace the challenges of the other methods.
    if (check.shareLinkRejection && replies.length > 0 && tokenDenial && tokenDenial.status > 401)
      tokenDenial = DENIALS['missing-authorization']
    const combineReplies = (resolvedReplies: readonly LocalReply[]): LocalReply =>
      joinChallenges(
        tokenDenial === undefined ? resolvedReplies : [...resolvedReplies, tokenDenial],
      )
    if (replies.length === 0) return combineReplies([])
    return Promise.all(replies.map(async (reply) => reply)).then(combineReplies)
  }
}

/**
 * Builds the 503 for an access method that is not configured on this node. Rules created at run
 * time can refer to such a method.
 */
function methodNotConfigured(methodName: AccessMethodName): LocalReply {
  return requestError(503, `the rule of this endpoint allows ${methodName}, which this node lacks`)
}

/**
 * Whether this is a CORS preflight (Fetch §3.3.2). Browsers never send one with a body or an
 * upgrade.
 */
function isPreflight({ method, body, kind, headers }: EdgeRequest): boolean {
  if (method !== 'OPTIONS' || kind !== 'http') return false
  const hasHeader = (name: string): boolean => headerValue(headers, name) !== undefined
  const isBodyEmpty = body === 'none' || headerValue(headers, 'content-length') === '0'
  const isPlain = isBodyEmpty && !hasHeader('upgrade') && !hasHeader('x-http-method-override')
  return isPlain && hasHeader('origin') && hasHeader('access-control-request-method')
}

const CHALLENGE_HEADER = /^www-authenticate$/i

/**
 * Combines the challenges of a rule's methods into one reply. Returns the first reply that is not a
 * 401, such as a login redirect. Otherwise returns the first reply, with the WWW-Authenticate
 * challenges of all replies (RFC 9110 §11.6.1).
 */
export function joinChallenges(replies: readonly LocalReply[]): LocalReply {
  const [first = requestError(401, 'missing authorization'), second] = replies
  const non401Reply = replies.find(({ status }) => status !== 401)
  if (non401Reply !== undefined || second === undefined) return non401Reply ?? first
  const challenges = new Set(replies.flatMap((reply) => getChallenges(reply)))
  // Docker prefers Bearer to Basic, and gives up if that challenge names no token server.
  if (challenges.size > 1) challenges.delete('Bearer')
  // Order matters: clients read only the first challenge per scheme, and some clients read only the
  // first challenge of all.
  const bearerChallenges = [...challenges].filter((challenge) => challenge.startsWith('Bearer '))
  const otherHeaders = Object.entries(first.headers ?? {}).filter(
    ([name]) => !CHALLENGE_HEADER.test(name),
  )
  const allChallenges = [...new Set([...bearerChallenges, ...challenges])]
  return {
    ...first,
    headers: { ...Object.fromEntries(otherHeaders), 'WWW-Authenticate': allChallenges },
  }
}

/** Returns a reply's challenges. A Piko 401 without WWW-Authenticate implies `Bearer`. */
function getChallenges({ headers = {} }: LocalReply): string[] {
  const entries = Object.entries(headers).filter(([name]) => CHALLENGE_HEADER.test(name))
  return entries.length === 0 ? ['Bearer'] : entries.flatMap(([, values]) => values)
}
