import { TOKEN_HEADER } from '#core/protocol/piko-headers.ts'
import { DENIALS, type Denied } from '#io/auth/gates/denial.ts'
import type { CallerSettings } from '#io/auth/caller-settings.ts'
import { type Claims, getClaimValues } from '#io/jwt/claims.ts'
import { type Grant, type GrantContext, toVerifiedIdentity } from '#io/auth/tokens/grant.ts'
import { readTokenIdentity, type TokenPayload } from '#io/jwt/token-identity.ts'
import { type ProviderVerifier, UNVERIFIED_ISSUER_CLAIM } from '#io/auth/tokens/issuer-verifiers.ts'
import { whenResolved } from '#io/auth/gates/port-gate.ts'
import { headerValue, withoutHeader } from '#core/http/headers.ts'
import { isPreflight } from '#io/net/http/cross-origin.ts'
import { type LocalReply, requestError } from '#io/net/http/local-reply.ts'
import { ClientTlsFiles } from '#io/net/tls/client-tls-files.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { AccessMethod, AuthResult } from '../../ingress/access/access-method.ts'
import type { Verdict, AccessRequest } from '../../ingress/access/access-request.ts'
import { type Caller, callerFromToken } from '../../ingress/access/caller.ts'
import type { AccessRule } from '../../ingress/access/rules/settings.ts'
import { matchPathPrefix, parseRequestPath, splitPath } from '#core/http/request-path.ts'
import { selectRules } from '../../ingress/access/rules/rule-selection.ts'
import { matchHostPath } from '../../ingress/hosts/host-paths.ts'
import { defineFeature, type NodeServices } from '../feature.ts'
import {
  parseMetadataTarget,
  withCorsHeaders,
  PREFLIGHT_REPLY,
  ProtectedResource,
  normalizeAudience,
} from './protected-resource.ts'

/** A bearer token (RFC 6750 §2.1). The scheme is case-insensitive (RFC 9110 §11.1). */
const BEARER_PATTERN = /^Bearer +(\S+)$/i

const NO_TOKEN_REPLY = requestError(401, 'access token required')
const NO_SCOPE_REPLY = requestError(403, 'insufficient scope')
const NO_CLAIMS_REPLY = requestError(403, 'access denied to this caller')
const NO_ORIGIN_MESSAGE = 'the host is not a public host of the endpoint'
const NO_KEYS_MESSAGE = 'the keys of the login provider are unavailable'

/**
 * The `oauth` access method: accepts access tokens from `proxy.login.issuer`, and tells clients
 * where to get one.
 */
class OAuthMethod implements AccessMethod {
  readonly name = 'oauth'
  private readonly node: NodeServices
  private readonly issuer: string
  private readonly tls: ClientTlsFiles
  /**
   * The token verifier, created when an access rule first allows `oauth`. From then on, it keeps
   * the provider's JWKS loaded.
   */
  private verifier: ProviderVerifier | undefined

  constructor(node: NodeServices) {
    this.node = node
    const { issuer, tls } = node.config.proxy.login
    this.issuer = issuer
    this.tls = new ClientTlsFiles(tls, 'proxy: login: tls', node.logger.child('auth'))
    const prepareVerifier = (): void => {
      if (node.accessRules.all.some(({ allow }) => allow.includes('oauth'))) this.getVerifier()
    }
    node.accessRules.watch(prepareVerifier)
    prepareVerifier()
  }

  identify(
    accessRequest: AccessRequest,
    rule: AccessRule,
  ): AuthResult | Verdict | Promise<AuthResult | Verdict> {
    const token = getBearerToken(accessRequest.request)
    if (token === undefined) return undefined
    return whenResolved(
      this.getVerifier().verify(token, accessRequest.clientAddress),
      (verdict) => {
        if (!('refused' in verdict)) return this.admit(verdict as AccessToken, accessRequest, rule)
        const mayBePortToken =
          verdict.failed?.claim === UNVERIFIED_ISSUER_CLAIM && rule.allow.includes('token')
        return mayBePortToken
          ? undefined
          : this.refuse(verdict, this.getResource(accessRequest, rule))
      },
    )
  }

  challenge(accessRequest: AccessRequest, rule: AccessRule): LocalReply {
    // Answer CORS preflights, or a web page would never see the 401. This is safe only if the rule
    // allows nothing but token-based methods.
    const needsToken = rule.allow.every((method) => method === 'oauth' || method === 'token')
    if (needsToken && isPreflight(accessRequest.request)) return PREFLIGHT_REPLY
    const hasNoValidAudience =
      this.getOrigin(accessRequest) === undefined && rule.audiences.length === 0
    const rejection = hasNoValidAudience ? requestError(401, NO_ORIGIN_MESSAGE) : NO_TOKEN_REPLY
    // A token that reaches this point is either revoked or from another issuer, so report
    // `invalid_token` (RFC 6750 §3.1).
    const error = getBearerToken(accessRequest.request) === undefined ? undefined : 'invalid_token'
    return this.getResource(accessRequest, rule).challenge(rejection, error)
  }

  /**
   * Returns the 403 for a caller that lacks the required claims. RFC 6750 §3 requires a
   * WWW-Authenticate header. The header has no error code, because `insufficient_scope` would make
   * clients request more scopes.
   */
  buildDenialReply(accessRequest: AccessRequest, _caller: Caller, rule: AccessRule): LocalReply {
    return this.getResource(accessRequest, rule).challenge(NO_CLAIMS_REPLY)
  }

  serveInternalPath(accessRequest: AccessRequest, rules: readonly AccessRule[]): Verdict {
    const { request, mount } = accessRequest
    const target = parseMetadataTarget(request.target)
    if (target === undefined) return undefined
    const parsedPath = parseRequestPath(parseMetadataTarget(mount?.target ?? request.target) ?? '')
    const rule = rules.find(
      (candidate) => matchPathPrefix(parsedPath, splitPath(candidate.path)) === 'yes',
    )
    if (rule?.allow.includes('oauth') !== true) return undefined
    if (isPreflight(request)) return PREFLIGHT_REPLY
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      return { ...requestError(405, 'method not allowed'), headers: { Allow: 'GET, HEAD' } }
    }
    const origin = this.getOrigin(accessRequest)
    const resource = new ProtectedResource(origin, { method: 'GET', target }, rule, mount)
    return (
      resource.buildMetadataReply(this.getVerifier().issuer) ??
      withCorsHeaders(requestError(404, NO_ORIGIN_MESSAGE))
    )
  }

  private admit(
    token: AccessToken,
    accessRequest: AccessRequest,
    rule: AccessRule,
  ): AuthResult | Verdict {
    const resource = this.getResource(accessRequest, rule)
    const isAudienceAccepted = (candidateResource: ProtectedResource): boolean =>
      candidateResource.accepts(token.audiences, (target) => this.findRule(accessRequest, target))
    if (!isAudienceAccepted(resource)) {
      const { audiences: tokenAudiences, subject } = token
      const failedClaim = {
        claim: 'aud',
        found: tokenAudiences,
        expected: resource.getAudiences(),
        subject,
      }
      return this.refuse({ refused: 'invalid-token', failed: failedClaim }, resource)
    }
    if (!hasScopes(token, rule)) return resource.challenge(NO_SCOPE_REPLY, 'insufficient_scope')
    return {
      method: this.name,
      caller: token.caller,
      headers: withoutHeader(
        withoutHeader(accessRequest.request.headers, 'authorization'),
        TOKEN_HEADER,
      ),
      satisfies: (otherRule) =>
        isAudienceAccepted(this.getResource(accessRequest, otherRule)) &&
        hasScopes(token, otherRule),
    }
  }

  private refuse(denied: Denied, resource: ProtectedResource): LocalReply {
    const { refused: denialReason } = this.node.authentication.proxyGate.refuse(denied)
    const reply = DENIALS[denialReason]
    if (reply.status === 401) return resource.challenge(reply, 'invalid_token')
    return withCorsHeaders(denialReason === 'busy' ? reply : { ...reply, error: NO_KEYS_MESSAGE })
  }

  private getResource(accessRequest: AccessRequest, rule: AccessRule): ProtectedResource {
    return new ProtectedResource(
      this.getOrigin(accessRequest),
      accessRequest.request,
      rule,
      accessRequest.mount,
    )
  }

  private findRule(
    { request, routeKey, mount }: AccessRequest,
    url: string,
  ): AccessRule | undefined {
    const { hosts, accessRules } = this.node
    let target = url
    if (mount !== undefined) {
      const pathMatch = matchHostPath(hosts.findConfigured(request.host)?.paths ?? [], url)
      if (!('mount' in pathMatch) || pathMatch.mount.prefix !== mount.prefix) return undefined
      target = pathMatch.mount.target
    }
    return selectRules(accessRules.get(routeKey), { target, kind: 'http', headers: [] }).rules[0]
  }

  private getOrigin({ request, routeKey, mount }: AccessRequest): string | undefined {
    return this.node.publicOrigins.getOrigin(request.host, routeKey, mount)
  }

  private getVerifier(): ProviderVerifier {
    const { issuer, tls, node } = this
    this.verifier ??= node.authentication.createProviderVerifier({ issuer, tls }, (...token) =>
      readAccessToken(node.config.proxy.login, ...token),
    )
    return this.verifier
  }
}

function hasScopes({ scopes }: AccessToken, rule: AccessRule): boolean {
  return rule.scopes.every((scope) => scopes.includes(scope))
}

function getBearerToken({ headers }: EdgeRequest): string | undefined {
  return BEARER_PATTERN.exec(headerValue(headers, 'authorization') ?? '')?.[1]
}

export const oauth = defineFeature({
  build: (node) => ({
    accessMethod: node.config.proxy.login.issuer === '' ? undefined : new OAuthMethod(node),
  }),
})

/**
 * An OAuth access token. The token itself grants no permissions; the access rules decide what the
 * caller may access.
 */
interface AccessToken extends Grant {
  readonly caller: Caller
  /** The token's `aud` values, normalized with `normalizeAudience`. */
  readonly audiences: readonly string[]
  readonly scopes: readonly string[]
}

const NO_PERMISSIONS = { listen: [], connect: [], hosts: [], admin: undefined, tenantId: undefined }

/** Validates the claims of a provider token whose signature has been verified (RFC 9068 §2.2). */
function readAccessToken(
  settings: CallerSettings,
  payload: TokenPayload,
  context: GrantContext,
  header: Claims,
): AccessToken | Denied {
  const { claims } = payload
  const identity = readTokenIdentity(payload, [settings.nameClaim, settings.emailClaim])
  const { subject } = identity
  const deny = (claim: string, actual: unknown, expected: string): Denied => ({
    refused: 'invalid-token',
    failed: { claim, found: actual, expected, subject },
  })
  if (!isAccessToken(claims, header)) {
    return deny(
      'typ',
      header['typ'],
      'an access token (typ at+jwt, or a JWT with a scope or scp claim)',
    )
  }
  // RFC 9449 §7.2: a sender-constrained token must not be accepted as a bearer token.
  if ('cnf' in claims)
    return deny('cnf', claims['cnf'], 'a bearer token that is not sender-constrained')
  if (subject === undefined || subject === '') return deny('sub', claims['sub'], 'a name')
  return {
    ...toVerifiedIdentity(identity, context),
    ...NO_PERMISSIONS,
    caller: {
      ...callerFromToken(identity, claims, settings),
      keyFingerprint: context.keyFingerprint,
    },
    audiences: getClaimValues(claims, 'aud').map(normalizeAudience),
    scopes: getClaimValues(claims, 'scope' in claims ? 'scope' : 'scp').flatMap((scopes) =>
      scopes.split(' '),
    ),
  }
}

/**
 * Whether a JWT is an access token. The same keys also sign ID tokens, logout tokens and others.
 * RFC 9068 §4 distinguishes access tokens by the type `at+jwt`, but Keycloak, Entra and Okta do not
 * set it by default; their access tokens are recognized by having scopes.
 */
function isAccessToken(claims: Claims, { typ = 'jwt' }: Claims): boolean {
  const type = typeof typ === 'string' ? typ.toLowerCase().replace(/^application\//, '') : ''
  if (type === 'at+jwt') return true
  // Keycloak and Cognito put the token type in a claim.
  const { typ: kind = 'Bearer', token_use: tokenUse = 'access' } = claims
  const hasClaim = (claim: string): boolean => claim in claims
  const isOtherTokenType =
    kind !== 'Bearer' || tokenUse !== 'access' || ['at_hash', 'c_hash'].some(hasClaim)
  return type === 'jwt' && !isOtherTokenType && ['scope', 'scp'].some(hasClaim)
}
