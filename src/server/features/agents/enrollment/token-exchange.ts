import { createPublicKey, verify } from 'node:crypto'
import {
  AGENT_NAME_RULE,
  ENROLLMENT_BYTES_MAX,
  isAgentName,
  buildSignedMessage,
} from '#core/protocol/enrollment.ts'
import { joinKeyHash, joinKeyId } from '#io/auth/keys/join-key-format.ts'
import type { LocalRequest } from '#io/net/edge/local-request.ts'
import { type LocalReply, jsonReply } from '#io/net/http/local-reply.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { describeError } from '#std/errors.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { tryParseJson, shapeValidator } from '#std/shape.ts'
import { WindowCounter } from '#std/window-counter.ts'
import type { NodeServices } from '../../feature.ts'
import { splitAgentKey } from '../agent-record.ts'
import { signAgentToken } from './agent-token.ts'
import {
  forbidden,
  createTemporaryRejection,
  type EnrollmentRejection,
  createAwaitingApprovalRejection,
} from './admission.ts'
import { findJoinKey } from './join-key.ts'
import { parseReceipt, buildReceipt } from './receipt.ts'
import { ENROLL_CALL } from './registrar.ts'
import type { EnrolledAgent, AgentIndex } from './agent-index.ts'
import type { Signer, SigningKeys } from './signing-keys.ts'

const NO_KEYS_REFUSAL = createTemporaryRejection(503, 'this node knows no join keys', 5)
const RATE_LIMITED_REFUSAL = createTemporaryRejection(
  429,
  'too many failed enrollments from this address',
)
const REMOVED_REFUSAL = forbidden('an operator has removed the agent')

const RESULT_LABELS = ['issued', 'pending', 'refused', 'limited', 'unavailable'] as const

/** A rejected request is logged at most once per interval for each client IP, name and reason. */
const LOG_INTERVAL_MS = 60_000

/** Clients choose their names, so the total is limited too. */
const LOG_LINES_PER_SECOND = 10

/**
 * Serves `/piko/v1/enroll` (see core/protocol/enrollment.ts for the protocol). A GET returns a
 * challenge. A POST goes through these checks:
 *
 *     fresh challenge? ─▶ signed? ─▶ key pair enrolled? ─yes─▶ same name? approved? ─▶ token
 *                                          └─no─▶ Registrar ─────▲
 *
 * For an enrolled agent, the checks only read this process's memory. The agent therefore gets
 * tokens even while other nodes or the database are unreachable.
 */
export class TokenExchange {
  tokenLifetimeMs: number
  private readonly node: NodeServices
  private readonly agentIndex: AgentIndex
  private readonly keys: SigningKeys
  private readonly failureLimiter = new FailureLimiter()
  private readonly logFilter = new RepeatFilter(LOG_INTERVAL_MS, 1_000)
  private readonly loggedLines = new WindowCounter()
  private readonly requestCounter

  constructor(node: NodeServices, agentIndex: AgentIndex, keys: SigningKeys) {
    this.node = node
    this.agentIndex = agentIndex
    this.keys = keys
    this.tokenLifetimeMs = node.config.upstream.enrollment.tokenLifetimeMs
    this.requestCounter = node.metrics.counterFamily(
      'piko_enrollment_requests_total',
      'Agent requests to enroll or to renew a token.',
      ['result'],
    )
    for (const result of RESULT_LABELS) this.requestCounter.withLabels(result)
  }

  /** Handles a request to the enrollment route. Never rejects. */
  async respond(httpRequest: LocalRequest, address: string): Promise<LocalReply> {
    if (httpRequest.method !== 'POST') {
      const outcome = this.handleGet(httpRequest)
      return 'error' in outcome ? this.refuse(outcome, address) : jsonReply(outcome)
    }
    const body = await httpRequest.readBody(ENROLLMENT_BYTES_MAX)
    if (typeof body === 'string')
      return this.refuse({ status: 413, error: 'the body is too large or cut' }, address)
    const request = parseTokenRequest(body.toString())
    if (typeof request === 'string') return this.refuse({ status: 400, error: request }, address)
    const identity = await this.identify(request, address)
    const outcome = 'error' in identity ? identity : this.authorize(identity, request)
    return 'error' in outcome ? this.refuse(outcome, address, request) : jsonReply(outcome)
  }

  /** Serves the same exchange on a tunnel, but only for the tunnel's own key pair. */
  respondOnTunnel(body: string, publicKey: string): object | undefined {
    const outcome = body === '' ? this.handleGet({ method: 'GET' }) : this.renew(body, publicKey)
    return outcome === undefined || 'error' in outcome ? undefined : outcome
  }

  private renew(body: string, publicKey: string) {
    const request = parseTokenRequest(body)
    if (typeof request === 'string' || request.public_key !== publicKey) return undefined
    const agent = this.agentIndex.findByPublicKey(publicKey)
    return agent && (this.checkProof(request) ?? this.authorize(agent, request))
  }

  private handleGet({
    method,
  }: Pick<LocalRequest, 'method'>): { readonly challenge: string } | EnrollmentRejection {
    if (method !== 'GET') {
      return { status: 405, error: 'method not allowed', fields: { Allow: 'GET, POST' } }
    }
    const signer = this.keys.getSigner(Date.now())
    return signer === undefined
      ? NO_KEYS_REFUSAL
      : { challenge: createChallenge(signer, Date.now()) }
  }

  private checkProof(request: TokenRequest): EnrollmentRejection | undefined {
    if (!isFreshChallenge(request.challenge, this.keys, Date.now())) {
      return createTemporaryRejection(403, 'the challenge is too old, or not of this cluster')
    }
    if (!hasValidSignature(request)) return forbidden('invalid signature')
    return undefined
  }

  private authorize(identity: EnrolledAgent, request: TokenRequest) {
    if (this.agentIndex.isRevoked(identity)) return REMOVED_REFUSAL
    return checkEnrolledAgent(identity, request.name) ?? this.issueToken(identity, request)
  }

  /** Verifies the challenge and the signature, and enrolls the key pair if it is new. */
  private async identify(
    request: TokenRequest,
    address: string,
  ): Promise<EnrolledAgent | EnrollmentRejection> {
    const { name, public_key: publicKey, join_key: joinKey } = request
    const { calls, nodeId, logger } = this.node
    const enrolledAgent = this.agentIndex.findByPublicKey(publicKey)
    // Enrolled agents are exempt from the rate limit, since they may be behind the same NAT as a
    // failing client.
    if (enrolledAgent === undefined && this.failureLimiter.isExceeded(address, performance.now()))
      return RATE_LIMITED_REFUSAL
    const rejection = this.checkProof(request)
    if (rejection !== undefined) return rejection
    if (enrolledAgent !== undefined) return enrolledAgent
    const hash = joinKey === undefined ? undefined : joinKeyHash(joinKey)
    const reportedDetails = { platform: request.platform, receipt: parseReceipt(request.receipt) }
    const enrollmentRequest = { name, publicKey, joinKeyHash: hash, address, ...reportedDetails }
    return calls.call(nodeId, ENROLL_CALL, enrollmentRequest).catch((error: unknown) => {
      logger
        .child('enrollment')
        .debug('the registrar is unreachable', { reason: describeError(error) })
      return createTemporaryRejection(503, 'the node that decides enrollments is unreachable')
    })
  }

  private issueToken(
    enrolledAgent: EnrolledAgent,
    { machine = '', join_key: joinKey }: TokenRequest,
  ) {
    const [nowMs, lifetimeMs] = [Date.now(), this.tokenLifetimeMs]
    const signer = this.keys.getSigner(nowMs)
    if (signer === undefined) return NO_KEYS_REFUSAL
    this.requestCounter.withLabels('issued').inc()
    const token = signAgentToken(enrolledAgent, signer, { nowMs, lifetimeMs, machine })
    return {
      token,
      expires_in: Math.floor(lifetimeMs / 1_000),
      receipt: buildReceipt(enrolledAgent),
      warning: this.warnOfOtherTenant(enrolledAgent, joinKey),
    }
  }

  /**
   * Returns a warning if an enrolled agent presents another tenant's join key, and logs it.
   * Refusing the agent would let one wrong Secret stop all running replicas.
   */
  private warnOfOtherTenant({ key }: EnrolledAgent, secret: string | undefined) {
    const { records, logger } = this.node
    const joinKey = secret === undefined ? undefined : findJoinKey(records, joinKeyHash(secret))
    const { tenantId, name } = splitAgentKey(key)
    if (joinKey === undefined || joinKey.tenantId === tenantId) return undefined
    const describe = (id: string) => (id === '' ? 'no tenant' : `the tenant ${id}`)
    const reason =
      `the join key is for ${describe(joinKey.tenantId)}, but the state directory holds the ` +
      `identity of ${name}, which still serves ${describe(tenantId)}; to enroll with this key, ` +
      'use an empty state directory (on Kubernetes, a new volume); otherwise remove the key'
    if (this.logFilter.isNew(reason, performance.now()))
      logger.child('enrollment').warn('join key ignored', { agent: key, reason })
    return reason
  }

  /** Counts a rejected request in the metric and the per-IP rate limiter, and logs it. */
  private refuse(
    refusal: EnrollmentRejection,
    address: string,
    request?: TokenRequest,
  ): LocalReply {
    const result = toResultLabel(refusal)
    this.requestCounter.withLabels(result).inc()
    if (result === 'refused') this.failureLimiter.add(address, performance.now())
    if (result !== 'pending') this.logRefusal(refusal, address, request)
    const { status, error, fields: headers = {} } = refusal
    return { status, error, headers, kind: 'request' }
  }

  private logRefusal(refusal: EnrollmentRejection, address: string, request?: TokenRequest): void {
    const { status, error, message: reason = error } = refusal
    const nowMs = performance.now()
    // An agent retries after a temporary rejection, so one line covers all agents at its address.
    const name = refusal.fields?.['Retry-After'] === undefined ? request?.name : ''
    if (this.loggedLines.add(nowMs, 0) >= LOG_LINES_PER_SECOND) return
    if (!this.logFilter.isNew(`${address} ${name} ${reason}`, nowMs)) return
    this.loggedLines.add(nowMs)
    this.node.logger.child('enrollment').warn('agent refused', {
      'client-ip': address,
      status,
      reason,
      ...(request && { agent: request.name }),
      ...(request?.join_key && { 'join-key-id': joinKeyId(joinKeyHash(request.join_key)) }),
    })
  }
}

/** Rejects an enrolled agent that uses a different name or is still awaiting approval. */
function checkEnrolledAgent(
  { key, agent }: EnrolledAgent,
  requestedName: string,
): EnrollmentRejection | undefined {
  const { name } = splitAgentKey(key)
  if (name !== requestedName) return { status: 409, error: `this key pair is enrolled as ${name}` }
  return agent.state === 'pending' ? createAwaitingApprovalRejection(agent) : undefined
}

function toResultLabel(refusal: EnrollmentRejection): (typeof RESULT_LABELS)[number] {
  if (refusal.code === 'approval-pending') return 'pending'
  if (refusal === RATE_LIMITED_REFUSAL) return 'limited'
  return refusal.status === 503 ? 'unavailable' : 'refused'
}

const parseShape = shapeValidator({
  name: 'text',
  public_key: 'text',
  challenge: 'text',
  signature: 'text',
  join_key: 'text?',
  machine: 'text?',
  platform: 'text?',
  receipt: 'object?',
})

/** The body of a POST request for an agent token. */
type TokenRequest = NonNullable<ReturnType<typeof parseShape>>

/**
 * Matches a 32-byte public key in canonical base64url, where the two unused bits of the last
 * character are 0 (RFC 4648 §3.5). Keys are compared as strings, so accepting other encodings would
 * let a revoked key re-enroll.
 */
const PUBLIC_KEY_PATTERN = /^[\w-]{42}[AEIMQUYcgkosw048]$/
const IDENTIFIER_PATTERN = /^[\w-]{0,64}$/

/** Returns the parsed request, or a validation error message. */
function parseTokenRequest(body: string): TokenRequest | string {
  const request = parseShape(tryParseJson(body))
  if (request === undefined) {
    return 'the body must be JSON with the texts name, public_key, challenge and signature'
  }
  const { name, public_key: publicKey, machine = '', platform = '' } = request
  if (!isAgentName(name)) return `name must have ${AGENT_NAME_RULE}`
  if (!PUBLIC_KEY_PATTERN.test(publicKey))
    return 'public_key must be 32 bytes in base64url, without ='
  if (IDENTIFIER_PATTERN.test(machine) && IDENTIFIER_PATTERN.test(platform)) return request
  return 'machine and platform must have up to 64 letters, digits, - and _'
}

function hasValidSignature(request: TokenRequest): boolean {
  const jwk = { kty: 'OKP', crv: 'Ed25519', x: request.public_key }
  const key = createPublicKey({ key: jwk, format: 'jwk' })
  const signature = Buffer.from(request.signature, 'base64url')
  return verify(null, Buffer.from(buildSignedMessage(request)), key, signature)
}

/**
 * How long a challenge is valid. Challenges are stateless, so a signed request can be replayed for
 * this long. Clock skew between nodes must stay below this value.
 */
const CHALLENGE_TTL_MS = 120_000

const CHALLENGE_PATTERN = /^(\w{1,32})\.(\d{1,15})\.([\w-]{43})$/

/**
 * Creates a stateless challenge of the form `<key id>.<time>.<signature>`, which any node can
 * verify.
 */
export function createChallenge({ id, sign }: Signer, nowMs: number): string {
  return `${id}.${nowMs}.${sign(toSigningInput(String(nowMs)))}`
}

export function isFreshChallenge(challenge: string, keys: SigningKeys, nowMs: number): boolean {
  const [, id = '', time = '', signature = ''] = CHALLENGE_PATTERN.exec(challenge) ?? []
  const isFresh = Math.abs(nowMs - Number(time)) <= CHALLENGE_TTL_MS
  return isFresh && keys.verify(id, toSigningInput(time), signature) === true
}

/**
 * Adds a prefix for domain separation. The same keys also sign tokens, which never have this
 * prefix, so a challenge cannot be used as a token or vice versa.
 */
function toSigningInput(time: string): string {
  return `challenge ${time}`
}

const FAILURES_PER_SECOND = 10
const ADDRESSES_MAX = 10_000

/**
 * Rate-limits failed requests per client IP. Successful requests are not counted, since a whole
 * fleet may share one address.
 */
export class FailureLimiter {
  private readonly counters = new BoundedMap<string, WindowCounter>(ADDRESSES_MAX)

  add(address: string, nowMs: number): void {
    const counter = this.counters.get(address) ?? new WindowCounter()
    this.counters.set(address, counter)
    counter.add(nowMs)
  }

  isExceeded(address: string, nowMs: number): boolean {
    return (this.counters.get(address)?.add(nowMs, 0) ?? 0) >= FAILURES_PER_SECOND
  }
}
