import type { CallerSettings } from '../../auth/caller-settings.ts'
import { type Credentials, findCredentials, namesTenant } from '../../auth/credentials.ts'
import { DENIALS, type Denied, notPermitted } from '../../auth/denial.ts'
import { allows, type Grant } from '../../auth/grant.ts'
import { UNKNOWN_ISSUER } from '../../auth/issuer-verifiers.ts'
import { whenKnown } from '../../auth/port-gate.ts'
import type { ProxyGate } from '../../auth/proxy-gate.ts'
import type { LocalReply } from '../../net/http/local-reply.ts'
import { ofProxyPort, wrongPortResponse } from '../../net/http/port-routes.ts'
import { unverifiedClaims } from '../../net/http/token-claims.ts'
import { splitRouteKey } from '../tenants/route-key.ts'
import type { AccessCheck, ExaminedToken } from './access-check.ts'
import type { Proof } from './access-method.ts'
import type { Verdict } from './access-request.ts'
import { callerOf } from './caller.ts'

/**
 * A failure on one of these claims shows that the token is meant for someone else, such as the
 * service.
 */
const FOREIGN_CLAIMS: ReadonlySet<string> = new Set(['kid', 'alg', 'iss', 'aud', UNKNOWN_ISSUER])

/**
 * Caller settings for statically configured keys. The operator or tenant signs these tokens, so the
 * email claim is trusted.
 */
const OWN_KEYS: CallerSettings = {
  nameClaim: '',
  emailClaim: '',
  groupsClaim: '',
  trustEmail: true,
}

const NAMELESS: Proof = { way: 'token', caller: undefined }

/**
 * Authenticates Piko tokens on the proxy port. Applies when no access rule matches, or when a rule
 * allows `token`.
 */
export class PortToken {
  private readonly gate: ProxyGate
  /** Caches the proof for each grant. A grant lives as long as its token is cached. */
  private readonly proofs = new WeakMap<Grant, Proof>()

  constructor(gate: ProxyGate) {
    this.gate = gate
  }

  /**
   * Verifies the token and determines the tenant. Only an unknown tenant is rejected here, since a
   * rule may still admit the request by another method.
   */
  examine(check: AccessCheck): Verdict | Promise<Verdict> {
    const { gate } = this
    const { request, tenantId: owner } = check
    if (request.protocol === 'TLS') {
      check.tenantId ||= gate.tenantOf(request.host)
      return undefined
    }
    if (gate.isOpen && owner === '' && !namesTenant(request.fields)) return undefined
    const credentials = findCredentials(request.fields, check.clientAddress)
    return whenKnown(this.verify(credentials, request.host, owner), (outcome) => {
      check.token = { credentials, outcome }
      // The tenant claim of a rejected token is not trusted.
      check.tenantId =
        'refused' in outcome
          ? owner || credentials.tenantId || gate.tenantOf(request.host)
          : outcome.tenantId
      const isUnknown = 'refused' in outcome && outcome.refused === 'unknown-tenant'
      return isUnknown ? this.refuse(check, outcome) : undefined
    })
  }

  /**
   * Checks whether an open connection's token has since been revoked. Expiry is enforced only for
   * share links.
   */
  recall(check: AccessCheck): undefined {
    const { token } = check
    if (token === undefined || check.opening === undefined) return
    check.token = { ...token, outcome: this.gate.recall(token.outcome) }
  }

  /** Enforces `proxy.auth`. Returns the denial, or undefined if the request is authorized. */
  refusal(check: AccessCheck): Verdict {
    const denied = denialOf(check)
    const { linkRefusal, opening } = check
    if (denied === undefined) return undefined
    if (linkRefusal === undefined || hasBearer(check)) return this.refuse(check, denied)
    if (opening === undefined) this.gate.refuse(linkRefusal.denied ?? denied)
    return linkRefusal.reply
  }

  /**
   * Rejects an invalid Piko token even where no token is required. Its tenant cannot be determined,
   * so the request may be meant for another tenant's endpoint with the same name.
   */
  doubt(check: AccessCheck): Verdict {
    const { token, opening } = check
    if (token === undefined || !('refused' in token.outcome) || !mayBeOwn(token)) return undefined
    const isSettled = opening !== undefined && token.outcome.refused !== 'revoked-token'
    return isSettled ? undefined : this.refuse(check, token.outcome)
  }

  /**
   * Returns the proof for a rule that allows `token`, or undefined unless a valid token covers the
   * endpoint.
   */
  proofOf(check: AccessCheck): Proof | undefined {
    const grant = grantOf(check)
    const text = check.token?.credentials.token
    if (grant === undefined || typeof text !== 'string' || denialOf(check)) return undefined
    // A tenant signs its own tokens, so on a shared endpoint it could claim any identity.
    if (check.tenantId !== splitRouteKey(check.routeKey).tenantId) return NAMELESS
    const known = this.proofs.get(grant)
    if (known !== undefined) return known
    const caller = callerOf(unverifiedClaims(text), grant.callerSettings ?? OWN_KEYS)
    const proof = { way: 'token', caller } as const
    this.proofs.set(grant, proof)
    return proof
  }

  /**
   * `hostTenantId` is the tenant that a host rule assigns to the host, if any. All other tenants
   * are rejected.
   */
  private verify(
    credentials: Credentials,
    host: string,
    owner: string,
  ): ReturnType<ProxyGate['examine']> {
    if (owner === '') return this.gate.examine(credentials, host)
    if (credentials.tenantId !== '' && credentials.tenantId !== owner) {
      return { refused: 'unknown-tenant' }
    }
    return this.gate.examine({ ...credentials, tenantId: owner }, host)
  }

  /**
   * Counts the denial and builds the reply. An agent or CLI that connected to the wrong port is
   * told so, or it would suspect its token.
   */
  private refuse({ request, opening }: AccessCheck, denied: Denied): LocalReply {
    if (opening === undefined) this.gate.refuse(denied)
    const reply = DENIALS[denied.refused]
    return wrongPortResponse('proxy', request.target) === undefined ? reply : ofProxyPort(reply)
  }
}

/** Returns the grant of the request's token, if the token was verified. */
export function grantOf({ token }: AccessCheck): Grant | undefined {
  return token === undefined || 'refused' in token.outcome ? undefined : token.outcome.grant
}

/** Whether the port has no keys with which to verify a token. */
export function lacksKeys({ token }: AccessCheck): boolean {
  return token === undefined || (!('refused' in token.outcome) && token.outcome.grant === undefined)
}

/** Whether the request has a bearer token, for Piko or for anyone else. */
export function hasBearer({ token }: AccessCheck): boolean {
  return typeof token?.credentials.token === 'string'
}

/** Whether the request has a Piko bearer token, valid or not. */
export function hasOwnToken({ token }: AccessCheck): boolean {
  return token !== undefined && mayBeOwn(token)
}

/** Whether the Authorization header holds a Piko token, which must be hidden from the service. */
export function isInAuthorization({ token }: AccessCheck): boolean {
  return token?.credentials.field === 'authorization' && mayBeOwn(token)
}

function denialOf({ token, request: { endpointId } }: AccessCheck): Denied | undefined {
  if (token === undefined) return undefined
  const { outcome } = token
  if ('refused' in outcome) return outcome
  const { grant } = outcome
  if (grant === undefined || endpointId === undefined) return undefined
  return allows(grant, 'connect', endpointId)
    ? undefined
    : notPermitted(grant, 'connect', endpointId)
}

/**
 * Whether the token is a Piko token, valid or not. Also true while the keys cannot rule that out.
 */
function mayBeOwn({ credentials, outcome }: ExaminedToken): boolean {
  if (!('refused' in outcome)) return outcome.grant !== undefined
  return typeof credentials.token === 'string' && !isForeign(outcome)
}

function isForeign({ refused, failed }: Denied): boolean {
  if (refused === 'unknown-key') return true
  return refused === 'invalid-token' && (failed === undefined || FOREIGN_CLAIMS.has(failed.claim))
}
