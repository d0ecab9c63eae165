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

/** Refusals that show a token to be for someone else, such as the service. */
const FOREIGN_CLAIMS: ReadonlySet<string> = new Set(['kid', 'alg', 'iss', 'aud', UNKNOWN_ISSUER])

/** Operators and tenants sign the tokens of their own keys, so they vouch for the address. */
const OWN_KEYS: CallerSettings = {
  nameClaim: '',
  emailClaim: '',
  groupsClaim: '',
  trustEmail: true,
}

const NAMELESS: Proof = { way: 'token', caller: undefined }

/** Piko's own token at the proxy port. It decides where no rule does, and where one allows it. */
export class PortToken {
  private readonly gate: ProxyGate
  /** A grant is cached with its token. */
  private readonly proofs = new WeakMap<Grant, Proof>()

  constructor(gate: ProxyGate) {
    this.gate = gate
  }

  /**
   * Verifies the token, and finds the tenant. It refuses only a tenant that does not exist, since a
   * rule may admit the request in another way.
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
      // A token that is refused names no tenant.
      check.tenantId =
        'refused' in outcome
          ? owner || credentials.tenantId || gate.tenantOf(request.host)
          : outcome.tenantId
      const isUnknown = 'refused' in outcome && outcome.refused === 'unknown-tenant'
      return isUnknown ? this.refuse(check, outcome) : undefined
    })
  }

  /** The token of an open connection may have been revoked since. Only a link expires. */
  recall(check: AccessCheck): undefined {
    const { token } = check
    if (token === undefined || check.opening === undefined) return
    check.token = { ...token, outcome: this.gate.recall(token.outcome) }
  }

  /** The refusal of `proxy.auth`; undefined if it admits the request. */
  refusal(check: AccessCheck): Verdict {
    const denied = denialOf(check)
    const { linkRefusal, opening } = check
    if (denied === undefined) return undefined
    if (linkRefusal === undefined || hasBearer(check)) return this.refuse(check, denied)
    if (opening === undefined) this.gate.refuse(linkRefusal.denied ?? denied)
    return linkRefusal.reply
  }

  /**
   * The refusal of a token of Piko's that is not valid, where none is needed. Its tenant is
   * unknown, so the request may be meant for another endpoint of this name.
   */
  doubt(check: AccessCheck): Verdict {
    const { token, opening } = check
    if (token === undefined || !('refused' in token.outcome) || !mayBeOwn(token)) return undefined
    const isSettled = opening !== undefined && token.outcome.refused !== 'revoked-token'
    return isSettled ? undefined : this.refuse(check, token.outcome)
  }

  /** For a rule that allows `token`; undefined unless a valid token covers the endpoint. */
  proofOf(check: AccessCheck): Proof | undefined {
    const grant = grantOf(check)
    const text = check.token?.credentials.token
    if (grant === undefined || typeof text !== 'string' || denialOf(check)) return undefined
    // A tenant signs its own tokens, so it could take any name at an endpoint that all share.
    if (check.tenantId !== splitRouteKey(check.routeKey).tenantId) return NAMELESS
    const known = this.proofs.get(grant)
    if (known !== undefined) return known
    const caller = callerOf(unverifiedClaims(text), grant.callerSettings ?? OWN_KEYS)
    const proof = { way: 'token', caller } as const
    this.proofs.set(grant, proof)
    return proof
  }

  /** `owner` is the tenant of the host's endpoint, if a rule names one: no other gets through. */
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

  /** Counts the refusal. An agent or a command at the wrong port must not blame its token. */
  private refuse({ request, opening }: AccessCheck, denied: Denied): LocalReply {
    if (opening === undefined) this.gate.refuse(denied)
    const reply = DENIALS[denied.refused]
    return wrongPortResponse('proxy', request.target) === undefined ? reply : ofProxyPort(reply)
  }
}

/** The grant of a token that was verified. */
export function grantOf({ token }: AccessCheck): Grant | undefined {
  return token === undefined || 'refused' in token.outcome ? undefined : token.outcome.grant
}

/** Whether the port has no keys that could have verified a token. */
export function lacksKeys({ token }: AccessCheck): boolean {
  return token === undefined || (!('refused' in token.outcome) && token.outcome.grant === undefined)
}

/** Whether the request has a bearer token, whoever it is for. */
export function hasBearer({ token }: AccessCheck): boolean {
  return typeof token?.credentials.token === 'string'
}

/** Whether the request has a bearer token of Piko's, valid or not. */
export function hasOwnToken({ token }: AccessCheck): boolean {
  return token !== undefined && mayBeOwn(token)
}

/** Whether Authorization has a token that no service may see. */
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

/** Whether the token is one of Piko's, valid or not, or may be while the keys cannot tell. */
function mayBeOwn({ credentials, outcome }: ExaminedToken): boolean {
  if (!('refused' in outcome)) return outcome.grant !== undefined
  return typeof credentials.token === 'string' && !isForeign(outcome)
}

function isForeign({ refused, failed }: Denied): boolean {
  if (refused === 'unknown-key') return true
  return refused === 'invalid-token' && (failed === undefined || FOREIGN_CLAIMS.has(failed.claim))
}
