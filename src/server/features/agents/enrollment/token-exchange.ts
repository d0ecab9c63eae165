import { ENROLLMENT_BYTES_MAX } from '../../../../announcement/enrollment.ts'
import type { LocalRequest } from '../../../../net/edge/local-request.ts'
import { type LocalReply, jsonReply } from '../../../../net/http/local-reply.ts'
import { peerAddress } from '../../../../net/socket/peer-address.ts'
import { describeError } from '../../../../std/errors.ts'
import { RepeatFilter } from '../../../../std/repeat-filter.ts'
import type { NodeServices } from '../../feature.ts'
import { splitAgentKey } from '../agent-record.ts'
import { makeAgentToken } from './agent-token.ts'
import { forbidden, passingRefusal, type Refusal } from './admission.ts'
import { isFreshChallenge, makeChallenge } from './challenge.ts'
import { FailureLimit } from './failure-limit.ts'
import { joinKeyHash } from './join-key.ts'
import { ENROLL, SIGHTED } from './registrar.ts'
import type { Enrolled, Roster } from './roster.ts'
import type { SigningKeys } from './signing-keys.ts'
import { isSigned, parseTokenRequest, type TokenRequest } from './token-request.ts'

const NO_KEYS = passingRefusal(503, 'this node knows no join keys', 5)
const TOO_MANY = passingRefusal(429, 'too many failed enrollments from this address')
const PENDING = passingRefusal(403, 'the agent waits for the approval of an operator', 2)
const REMOVED = forbidden('an operator has removed the agent')

const RESULTS = ['issued', 'pending', 'refused', 'limited', 'unavailable'] as const

/** Each address is logged with each reason once in this time. */
const REPEAT_MS = 60_000

/**
 * Responds to the exchange of announcement/enrollment.ts.
 *
 *     fresh challenge? ─▶ signed? ─▶ key pair enrolled? ─yes─▶ its name? approved? ─▶ token
 *                                          └─no─▶ Registrar ─────▲
 *
 * A known agent needs neither another node nor the database.
 */
export class TokenExchange {
  tokenLifetimeMs: number
  private readonly node: NodeServices
  private readonly roster: Roster
  private readonly keys: SigningKeys
  private readonly failures = new FailureLimit()
  private readonly logged = new RepeatFilter(REPEAT_MS, 1_000)
  private readonly results

  constructor(node: NodeServices, roster: Roster, keys: SigningKeys) {
    this.node = node
    this.roster = roster
    this.keys = keys
    this.tokenLifetimeMs = node.config.upstream.enrollment.tokenLifetimeMs
    this.results = node.metrics.counterFamily(
      'piko_enrollment_requests_total',
      'Requests of agents to enroll or for their next token.',
      ['result'],
    )
    for (const result of RESULTS) this.results.with(result)
  }

  /** Never rejects. */
  async respond(request: LocalRequest): Promise<LocalReply> {
    const outcome = request.method === 'POST' ? await this.post(request) : this.get(request)
    if (!('error' in outcome)) return jsonReply(outcome)
    this.note(outcome, peerAddress(request.socket))
    return { ...outcome, kind: 'request' }
  }

  private get({ method }: LocalRequest): { readonly challenge: string } | Refusal {
    if (method !== 'GET') {
      return { status: 405, error: 'method not allowed', fields: { Allow: 'GET, POST' } }
    }
    const signer = this.keys.signer(Date.now())
    return signer === undefined ? NO_KEYS : { challenge: makeChallenge(signer, Date.now()) }
  }

  private async post(http: LocalRequest) {
    const address = peerAddress(http.socket)
    const body = await http.readBody(ENROLLMENT_BYTES_MAX)
    if (typeof body === 'string') return { status: 413, error: 'the body is too large or cut' }
    const request = parseTokenRequest(body.toString())
    if (typeof request === 'string') return { status: 400, error: request }
    const found = await this.identify(request, address)
    if ('error' in found) return found
    if (this.roster.isShutOut(found)) return REMOVED
    return refusalOf(found, request.name) ?? this.issue(found, request, address)
  }

  private async identify(request: TokenRequest, address: string): Promise<Enrolled | Refusal> {
    const { name, public_key: publicKey, join_key: joinKey } = request
    const { calls, nodeId, logger } = this.node
    const known = this.roster.withPublicKey(publicKey)
    // The failures of a neighbour behind the same NAT never keep an agent from its next token.
    if (known === undefined && this.failures.isExceeded(address, performance.now())) return TOO_MANY
    if (!isFreshChallenge(request.challenge, this.keys, Date.now())) {
      return passingRefusal(403, 'the challenge is too old, or not of this cluster')
    }
    if (!isSigned(request)) return forbidden('invalid signature')
    if (known !== undefined) return known
    const hash = joinKey === undefined ? undefined : joinKeyHash(joinKey)
    const applicant = { name, publicKey, joinKeyHash: hash, address }
    return calls.call(nodeId, ENROLL, applicant).catch((error: unknown) => {
      logger.child('enrollment').debug('registrar not reached', { reason: describeError(error) })
      return passingRefusal(503, 'the node that decides enrollments is out of reach')
    })
  }

  private issue(enrolled: Enrolled, { machine = '' }: TokenRequest, address: string) {
    const { calls, nodeId } = this.node
    const [nowMs, lifetimeMs] = [Date.now(), this.tokenLifetimeMs]
    const signer = this.keys.signer(nowMs)
    if (signer === undefined) return NO_KEYS
    this.results.with('issued').inc()
    // A sighting that is lost delays an event by one token.
    const sighting = { key: enrolled.key, machine, address }
    if (machine !== '') calls.call(nodeId, SIGHTED, sighting).catch(() => {})
    const token = makeAgentToken(enrolled, signer, { nowMs, lifetimeMs })
    return { token, expires_in: Math.floor(lifetimeMs / 1_000) }
  }

  private note(refusal: Refusal, address: string): void {
    const { status, error: reason } = refusal
    const result = resultOf(refusal)
    this.results.with(result).inc()
    if (result === 'refused') this.failures.add(address, performance.now())
    if (result === 'pending' || !this.logged.isNew(`${address} ${reason}`, performance.now()))
      return
    const about = { 'client-ip': address, status, reason }
    this.node.logger.child('enrollment').warn('agent refused', about)
  }
}

/** Why an agent that is not shut out gets no token. */
function refusalOf({ key, agent: { state } }: Enrolled, askedName: string): Refusal | undefined {
  const { name } = splitAgentKey(key)
  if (name !== askedName) return { status: 409, error: `this key pair is enrolled as ${name}` }
  return state === 'pending' ? PENDING : undefined
}

function resultOf(refusal: Refusal): (typeof RESULTS)[number] {
  if (refusal === PENDING) return 'pending'
  if (refusal === TOO_MANY) return 'limited'
  return refusal.status === 503 ? 'unavailable' : 'refused'
}
