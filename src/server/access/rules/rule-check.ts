import { DENIALS } from '../../../auth/denial.ts'
import { whenKnown } from '../../../auth/port-gate.ts'
import type { RevokedTokens } from '../../../auth/revoked-tokens.ts'
import type { RouteKey } from '../../../cluster/route-key.ts'
import { fieldValue } from '../../../http/fields.ts'
import { type LocalReply, requestError } from '../../../net/http/local-reply.ts'
import { NetworkSet } from '../../../net/limits/network-set.ts'
import type { EdgeRequest } from '../../edge/edge-request.ts'
import type { AccessCheck } from '../access-check.ts'
import type { AccessMethod, Proof } from '../access-method.ts'
import type { Verdict } from '../access-request.ts'
import type { Caller } from '../caller.ts'
import { hasBearer, lacksKeys, type PortToken } from '../port-token.ts'
import { namesClients, standInRefusal } from '../tcp-port.ts'
import { unmetCondition } from './claim-conditions.ts'
import type { AccessRule, Admission } from './settings.ts'

export interface RuleCheckOptions {
  readonly methods: ReadonlyMap<string, AccessMethod>
  readonly token: PortToken
  readonly revoked: Pick<RevokedTokens, 'has'>
  readonly mayServeHttp: (routeKey: RouteKey) => boolean
}

/** The reason one of a rule's access methods rejected a request. */
interface Refusal {
  readonly reply: LocalReply
  /** Used for logging. */
  readonly caller?: Caller | undefined
}

const NOBODY = requestError(403, 'access denied')
const OTHER_NETWORK = requestError(403, 'access denied from this address')
const OTHER_CLAIMS = requestError(403, 'access denied to this caller')
const NO_PROOF = requestError(
  401,
  'the session has ended, or the rule asks for more than was shown at the opening',
)

/**
 * Evaluates one access rule for a request, except for its rate limit.
 *
 *     networks ─▶ public, preflight ─▶ each method in allow: identify ─▶ revocation ─▶ claims
 *                                      if all fail: the first rejection, else the challenges
 */
export class RuleCheck {
  private readonly options: RuleCheckOptions
  private readonly networks = new WeakMap<AccessRule, NetworkSet>()

  constructor(options: RuleCheckOptions) {
    this.options = options
  }

  /** Evaluates the rule. On success, adds the proof that satisfied it to `check`. */
  run(check: AccessCheck, rule: AccessRule): Verdict | Promise<Verdict> {
    if (!this.isInNetworks(check, rule)) return OTHER_NETWORK
    if (rule.allow.includes('public')) return this.options.token.doubt(check)
    if (rule.preflight && isPreflight(check.request)) return undefined
    if (rule.allow.length === 0 || check.request.protocol === 'TLS') return NOBODY
    if (check.port !== undefined) return this.standIn(check, rule)
    return this.tryFrom(0, check, rule, undefined)
  }

  /**
   * Evaluates a rule that allows `token` for a TCP port connection. An open connection is already
   * attached to its listener, so the listener's protocol is not checked again.
   */
  private standIn({ port, opening, routeKey }: AccessCheck, rule: AccessRule): Verdict {
    const current = port?.()
    if (current === undefined || !namesClients(current)) return NOBODY
    const isSettled = opening?.choice.rules.some(({ allow }) => allow.includes('token')) === true
    return standInRefusal(rule, !isSettled && this.options.mayServeHttp(routeKey))
  }

  private isInNetworks({ clientAddress, isDoubtful }: AccessCheck, rule: AccessRule): boolean {
    if (rule.networks.length === 0) return true
    let networks = this.networks.get(rule)
    if (networks === undefined) this.networks.set(rule, (networks = new NetworkSet(rule.networks)))
    return !isDoubtful && networks.includes(clientAddress)
  }

  private tryFrom(
    index: number,
    check: AccessCheck,
    rule: AccessRule,
    first: Refusal | undefined,
  ): Verdict | Promise<Verdict> {
    const way = rule.allow[index]
    if (way === undefined) {
      check.caller = first?.caller
      return first?.reply ?? this.challenge(check, rule)
    }
    const next = (refusal: Refusal | undefined): Verdict | Promise<Verdict> =>
      this.tryFrom(index + 1, check, rule, first ?? refusal)
    return whenKnown(this.identify(way, check, rule), (found) => {
      if (found === undefined || 'status' in found) return next(found && { reply: found })
      const { caller } = found
      if (caller !== undefined && this.options.revoked.has(caller, check.tenantId)) {
        // A new request gets the challenge instead, so that the browser logs in again.
        return next(check.opening && { reply: DENIALS['revoked-token'], caller })
      }
      const refusal = this.claimRefusal(found, check, rule)
      if (refusal !== undefined) return next(refusal)
      check.proofs = [...check.proofs, found]
      check.caller ??= caller
      return undefined
    })
  }

  /**
   * Authenticates with one method. An invalid token is reported later by `challenge`, because it
   * may be meant for another method.
   */
  private identify(
    way: Admission,
    check: AccessCheck,
    rule: AccessRule,
  ): ReturnType<AccessMethod['identify']> {
    if (way === 'token') return lacksKeys(check) ? notSetUp(way) : this.options.token.proofOf(check)
    if (check.opening !== undefined) {
      return check.opening.proofs.find((proof) => proof.way === way && proof.fits?.(rule) !== false)
    }
    const method = this.options.methods.get(way)
    return method === undefined ? notSetUp(way) : method.identify(check, rule)
  }

  private claimRefusal(
    { way, caller }: Proof,
    check: AccessCheck,
    rule: AccessRule,
  ): Refusal | undefined {
    const unmet = unmetCondition(rule.claims, caller)
    if (unmet === undefined) return undefined
    const isUnverified = unmet.name === 'email' && caller?.email === undefined
    const claim = `the claim ${unmet.name}${caller?.issuer ? ` of ${caller.issuer}` : ''}`
    const detail = isUnverified
      ? `${claim} is missing, or not verified by email_verified or trust_email`
      : `${claim} has none of the values that the rule requires`
    const own = caller && this.options.methods.get(way)?.denial?.(check, caller, rule)
    return { reply: { ...(own ?? OTHER_CLAIMS), detail }, caller }
  }

  private challenge(check: AccessCheck, rule: AccessRule): LocalReply | Promise<LocalReply> {
    const { methods, token } = this.options
    const ofToken = rule.allow.includes('token') ? token.refusal(check) : undefined
    if (ofToken !== undefined && hasBearer(check)) return ofToken
    if (check.opening !== undefined) return NO_PROOF
    const replies = rule.allow.flatMap((way) => methods.get(way)?.challenge(check, rule) ?? [])
    const join = (all: readonly LocalReply[]): LocalReply =>
      joinChallenges(ofToken === undefined ? all : [...all, ofToken])
    if (replies.length === 0) return join([])
    return Promise.all(replies.map(async (reply) => reply)).then(join)
  }
}

/** A rule created at run time can allow a method that is not configured on this node. */
function notSetUp(way: Admission): LocalReply {
  return requestError(503, `the rule of this endpoint allows ${way}, which this node lacks`)
}

/**
 * Whether this is a CORS preflight (Fetch §3.3.2). Browsers never send one with a body or an
 * upgrade.
 */
function isPreflight({ method, body, isTcp, fields }: EdgeRequest): boolean {
  if (method !== 'OPTIONS' || isTcp) return false
  const has = (name: string): boolean => fieldValue(fields, name) !== undefined
  const isEmpty = body === 'none' || fieldValue(fields, 'content-length') === '0'
  const isPlain = isEmpty && !has('upgrade') && !has('x-http-method-override')
  return isPlain && has('origin') && has('access-control-request-method')
}

const CHALLENGE = /^www-authenticate$/i

/**
 * Combines the challenges of a rule's methods into one reply. Returns the first reply that is not a
 * 401, such as a login redirect. Otherwise returns the first reply, with the WWW-Authenticate
 * challenges of all (RFC 9110 §11.6.1).
 */
export function joinChallenges(replies: readonly LocalReply[]): LocalReply {
  const [first = requestError(401, 'missing authorization'), second] = replies
  const other = replies.find(({ status }) => status !== 401)
  if (other !== undefined || second === undefined) return other ?? first
  const named = new Set(replies.flatMap((reply) => challengesOf(reply)))
  // Order matters: clients read only the first challenge per scheme, and some only the very first.
  const bearers = [...named].filter((challenge) => challenge.startsWith('Bearer '))
  if (bearers.length > 0) named.delete('Bearer')
  const others = Object.entries(first.fields ?? {}).filter(([name]) => !CHALLENGE.test(name))
  const all = [...new Set([...bearers, ...named])]
  return { ...first, fields: { ...Object.fromEntries(others), 'WWW-Authenticate': all } }
}

/** Returns a reply's challenges. A Piko 401 without WWW-Authenticate implies `Bearer`. */
function challengesOf({ fields = {} }: LocalReply): string[] {
  const named = Object.entries(fields).filter(([name]) => CHALLENGE.test(name))
  return named.length === 0 ? ['Bearer'] : named.flatMap(([, values]) => values)
}
