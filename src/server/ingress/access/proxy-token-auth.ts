import type { CallerSettings } from '#io/auth/caller-settings.ts'
import { type Credentials, findCredentials, hasTenantHeader } from '#io/auth/gates/credentials.ts'
import { DENIALS, type Denied, denyEndpoint } from '#io/auth/gates/denial.ts'
import { allowsEndpoint, type Grant } from '#io/auth/tokens/grant.ts'
import { UNVERIFIED_ISSUER_CLAIM } from '#io/auth/tokens/issuer-verifiers.ts'
import { whenResolved } from '#io/auth/gates/port-gate.ts'
import type { ProxyGate } from '#io/auth/gates/proxy-gate.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import { withProxyPortHeader, wrongPortResponse } from '#io/net/http/port-routes.ts'
import { readPikoToken } from '#io/jwt/piko-token.ts'
import { splitRouteKey } from '../../base/tenants/route-key.ts'
import type { AccessCheck, TokenResult } from './access-check.ts'
import type { AuthResult } from './access-method.ts'
import type { Verdict } from './access-request.ts'
import { callerFromToken } from './caller.ts'

/**
 * If validation fails on one of these claims, the token is not a Piko token. It is meant for
 * another recipient, such as the upstream service.
 */
const THIRD_PARTY_TOKEN_CLAIMS: ReadonlySet<string> = new Set([
  'kid',
  'alg',
  'iss',
  'aud',
  UNVERIFIED_ISSUER_CLAIM,
])

/**
 * Caller settings for statically configured keys. The operator or tenant signs these tokens, so the
 * email claim is trusted.
 */
const STATIC_KEY_CALLER_SETTINGS: CallerSettings = {
  nameClaim: '',
  emailClaim: '',
  groupsClaim: '',
  trustEmail: true,
}

const ANONYMOUS_AUTH_RESULT: AuthResult = { method: 'token', caller: undefined }

/**
 * Authenticates Piko tokens on the proxy port. Applies when no access rule matches, or when a rule
 * allows `token`.
 */
export class ProxyTokenAuth {
  private readonly gate: ProxyGate
  /**
   * Caches the authentication result for each verified token. An entry lives as long as the token
   * is in the token cache.
   */
  private readonly authResults = new WeakMap<Grant, AuthResult>()

  constructor(gate: ProxyGate) {
    this.gate = gate
  }

  /**
   * Verifies the token and determines the tenant. Only an unknown tenant is rejected here, since a
   * rule may still admit the request by another method.
   */
  authenticate(check: AccessCheck): Verdict | Promise<Verdict> {
    const { gate } = this
    const { request, tenantId: hostTenantId } = check
    if (request.kind === 'tls') {
      check.tenantId ||= gate.findTenantByHost(request.host)
      return undefined
    }
    if (gate.isAuthDisabled && hostTenantId === '' && !hasTenantHeader(request.headers))
      return undefined
    const credentials = findCredentials(request.headers, check.clientAddress)
    return whenResolved(this.verify(credentials, request.host, hostTenantId), (outcome) => {
      check.token = { credentials, outcome }
      // The tenant claim of a rejected token is not trusted.
      check.tenantId =
        'refused' in outcome
          ? hostTenantId || credentials.tenantId || gate.findTenantByHost(request.host)
          : outcome.tenantId
      const isUnknownTenant = 'refused' in outcome && outcome.refused === 'unknown-tenant'
      return isUnknownTenant ? this.rejectRequest(check, outcome) : undefined
    })
  }

  /** Checks whether an open connection's token has since been revoked. */
  recheckRevocation(check: AccessCheck): undefined {
    const { token } = check
    if (token === undefined || check.originalCheck === undefined) return
    check.token = { ...token, outcome: this.gate.recheck(token.outcome) }
  }

  /** Enforces `proxy.auth`. Returns the denial, or undefined if the request is authorized. */
  authorize(check: AccessCheck): Verdict {
    const denied = findDenial(check)
    const { shareLinkRejection, originalCheck } = check
    if (denied === undefined) return undefined
    // An application keeps sending its own JWTs after its share link has expired. Those must not
    // count as invalid Piko tokens, which lead to a ban.
    const isBearerTokenAtFault =
      shareLinkRejection?.isAuthentic === true ? hasPikoToken(check) : hasBearerToken(check)
    if (shareLinkRejection === undefined || isBearerTokenAtFault)
      return this.rejectRequest(check, denied)
    if (originalCheck === undefined) this.gate.refuse(shareLinkRejection.denied ?? denied)
    return shareLinkRejection.reply
  }

  /**
   * Rejects an invalid Piko token even where no token is required. Its tenant cannot be determined,
   * so the request may be meant for another tenant's endpoint with the same name.
   */
  rejectInvalidToken(check: AccessCheck): Verdict {
    const { token, originalCheck } = check
    if (token === undefined || !('refused' in token.outcome) || !mayBePikoToken(token))
      return undefined
    const isAlreadyAdmitted =
      originalCheck !== undefined && token.outcome.refused !== 'revoked-token'
    return isAlreadyAdmitted ? undefined : this.rejectRequest(check, token.outcome)
  }

  /**
   * Returns the authentication result for a rule that allows `token`. Returns undefined if the
   * request has no valid token for the endpoint.
   */
  getAuthResult(check: AccessCheck): AuthResult | undefined {
    const grant = getGrant(check)
    const rawToken = check.token?.credentials.token
    if (grant === undefined || typeof rawToken !== 'string' || findDenial(check)) return undefined
    // A tenant signs its own tokens, so it could claim any identity. Its callers are therefore
    // anonymous on endpoints that the tenant does not own.
    if (check.tenantId !== splitRouteKey(check.routeKey).tenantId) return ANONYMOUS_AUTH_RESULT
    const cachedAuthResult = this.authResults.get(grant)
    if (cachedAuthResult !== undefined) return cachedAuthResult
    const caller = callerFromToken(
      grant,
      readPikoToken(rawToken).exactClaims,
      grant.callerSettings ?? STATIC_KEY_CALLER_SETTINGS,
    )
    const authResult = { method: 'token', caller } as const
    this.authResults.set(grant, authResult)
    return authResult
  }

  /**
   * `hostTenantId` is the tenant that a host rule assigns to the host, if any. All other tenants
   * are rejected.
   */
  private verify(
    credentials: Credentials,
    host: string,
    hostTenantId: string,
  ): ReturnType<ProxyGate['authenticate']> {
    if (hostTenantId === '') return this.gate.authenticate(credentials, host)
    if (credentials.tenantId !== '' && credentials.tenantId !== hostTenantId) {
      return { refused: 'unknown-tenant' }
    }
    return this.gate.authenticate({ ...credentials, tenantId: hostTenantId }, host)
  }

  /**
   * Counts the denial and builds the reply. If an agent or the CLI connected to the wrong port, the
   * reply says so, because the user would otherwise assume that the token is invalid.
   */
  private rejectRequest({ request, originalCheck }: AccessCheck, denied: Denied): LocalReply {
    if (originalCheck === undefined) this.gate.refuse(denied)
    const reply = DENIALS[denied.refused]
    return wrongPortResponse('proxy', request.target) === undefined
      ? reply
      : withProxyPortHeader(reply)
  }
}

/** Returns the permissions of the request's token, or undefined if the token was not verified. */
export function getGrant({ token }: AccessCheck): Grant | undefined {
  return token === undefined || 'refused' in token.outcome ? undefined : token.outcome.grant
}

/**
 * Returns the request's token as it would be if its key had not been removed. Returns undefined if
 * the key is still trusted, or if the token has no subject by which to recognize its successor.
 */
export function ignoreKeyRemoval({ token }: AccessCheck): TokenResult | undefined {
  if (token === undefined || 'refused' in token.outcome) return undefined
  const { grant } = token.outcome
  if (!grant?.subject || grant.keyLease?.isWithdrawn !== true) return undefined
  const keyLease = { isPortKey: grant.keyLease.isPortKey, isWithdrawn: false }
  return { ...token, outcome: { ...token.outcome, grant: { ...grant, keyLease } } }
}

/** Whether the port has no keys with which to verify a token. */
export function hasNoVerificationKeys({ token }: AccessCheck): boolean {
  return token === undefined || (!('refused' in token.outcome) && token.outcome.grant === undefined)
}

/** Whether the request has a bearer token, whether or not it is a Piko token. */
export function hasBearerToken({ token }: AccessCheck): boolean {
  return typeof token?.credentials.token === 'string'
}

/** Whether the request has a Piko bearer token, valid or not. */
export function hasPikoToken({ token }: AccessCheck): boolean {
  return token !== undefined && mayBePikoToken(token)
}

/** Whether the Authorization header holds a Piko token, which must be hidden from the service. */
export function hasPikoTokenInAuthorization({ token }: AccessCheck): boolean {
  return token?.credentials.tokenHeader === 'authorization' && mayBePikoToken(token)
}

function findDenial({ token, request: { endpointId } }: AccessCheck): Denied | undefined {
  if (token === undefined) return undefined
  const { outcome } = token
  if ('refused' in outcome) return outcome
  const { grant } = outcome
  if (grant === undefined || endpointId === undefined) return undefined
  return allowsEndpoint(grant, 'connect', endpointId)
    ? undefined
    : denyEndpoint(grant, 'connect', endpointId)
}

/**
 * Whether the token may be a Piko token, valid or not. Also true if the available keys are not
 * enough to tell.
 */
function mayBePikoToken({ credentials, outcome }: TokenResult): boolean {
  if (!('refused' in outcome)) return outcome.grant !== undefined
  return typeof credentials.token === 'string' && !isThirdPartyToken(outcome)
}

function isThirdPartyToken({ refused: denialReason, failed: failedClaim }: Denied): boolean {
  if (denialReason === 'unknown-key') return true
  return (
    denialReason === 'invalid-token' &&
    (failedClaim === undefined || THIRD_PARTY_TOKEN_CLAIMS.has(failedClaim.claim))
  )
}
