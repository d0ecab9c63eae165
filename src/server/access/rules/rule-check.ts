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

/** Why one way of a rule does not admit a request. */
interface Refusal {
  readonly reply: LocalReply
  /** For the log. */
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
 * Decides whether a request meets one rule, apart from its rate.
 *
 *     networks ─▶ public, preflight ─▶ each way of allow: identify ─▶ revocation ─▶ claims
 *                                      none admits: the first refusal, else the challenges
 */
export class RuleCheck {
  private readonly options: RuleCheckOptions
  private readonly networks = new WeakMap<AccessRule, NetworkSet>()

  constructor(options: RuleCheckOptions) {
    this.options = options
  }

  /** Adds the proof by which the request meets the rule to `check`. */
  run(check: AccessCheck, rule: AccessRule): Verdict | Promise<Verdict> {
    if (!this.isInNetworks(check, rule)) return OTHER_NETWORK
    if (rule.allow.includes('public')) return this.options.token.doubt(check)
    if (rule.preflight && isPreflight(check.request)) return undefined
    if (rule.allow.length === 0 || check.request.protocol === 'TLS') return NOBODY
    if (check.port !== undefined) return this.standIn(check, rule)
    return this.tryFrom(0, check, rule, undefined)
  }

  /** A TCP port at a rule that allows `token`. An open connection has its listener already. */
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
        // A new request gets the challenge, so that a browser logs in again.
        return next(check.opening && { reply: DENIALS['revoked-token'], caller })
      }
      const refusal = this.claimRefusal(found, check, rule)
      if (refusal !== undefined) return next(refusal)
      check.proofs = [...check.proofs, found]
      check.caller ??= caller
      return undefined
    })
  }

  /** A token that is refused may be one for another method, so `challenge` speaks of it. */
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
      : `${claim} has none of the values of the rule`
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

/** A rule that was made at run time can name what the settings of this node lack. */
function notSetUp(way: Admission): LocalReply {
  return requestError(503, `the rule of this endpoint allows ${way}, which this node lacks`)
}

/** Fetch §3.3.2. One with a body or an upgrade is none that a browser sent. */
function isPreflight({ method, body, isTcp, fields }: EdgeRequest): boolean {
  if (method !== 'OPTIONS' || isTcp) return false
  const has = (name: string): boolean => fieldValue(fields, name) !== undefined
  const isEmpty = body === 'none' || fieldValue(fields, 'content-length') === '0'
  const isPlain = isEmpty && !has('upgrade') && !has('x-http-method-override')
  return isPlain && has('origin') && has('access-control-request-method')
}

const CHALLENGE = /^www-authenticate$/i

/**
 * One reply from those of all methods of a rule: the first that is no 401, such as a redirect to a
 * login; otherwise the first, with the challenges of all (RFC 9110 §11.6.1).
 */
export function joinChallenges(replies: readonly LocalReply[]): LocalReply {
  const [first = requestError(401, 'missing authorization'), second] = replies
  const other = replies.find(({ status }) => status !== 401)
  if (other !== undefined || second === undefined) return other ?? first
  const named = new Set(replies.flatMap((reply) => challengesOf(reply)))
  // Clients read the first challenge of a scheme only, and some the first of all.
  const bearers = [...named].filter((challenge) => challenge.startsWith('Bearer '))
  if (bearers.length > 0) named.delete('Bearer')
  const others = Object.entries(first.fields ?? {}).filter(([name]) => !CHALLENGE.test(name))
  const all = [...new Set([...bearers, ...named])]
  return { ...first, fields: { ...Object.fromEntries(others), 'WWW-Authenticate': all } }
}

/** A 401 of Piko's that names none asks for a bearer token. */
function challengesOf({ fields = {} }: LocalReply): string[] {
  const named = Object.entries(fields).filter(([name]) => CHALLENGE.test(name))
  return named.length === 0 ? ['Bearer'] : named.flatMap(([, values]) => values)
}
