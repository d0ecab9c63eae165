import type { ServerErrorCode } from '#core/protocol/error-strings.ts'
import { joinKeyId } from '#io/auth/keys/join-key-format.ts'
import { matchesEndpointPattern } from '#io/auth/tokens/grant.ts'
import type { LocalReply, ReplyHeaders } from '#io/net/http/local-reply.ts'
import {
  agentKey,
  type AgentRecord,
  type EnrollmentCandidate,
  getKeyFingerprint,
  type PendingApproval,
} from '../agent-record.ts'
import { type JoinKey, expandListenPatterns, getReenrollPolicy } from './join-key.ts'
import type { Receipt } from './receipt.ts'
import type { EnrolledAgent, AgentIndex } from './agent-index.ts'
import type { EndpointConflict } from './served-endpoints.ts'

/**
 * An enrollment request from an agent that has proven possession of the private key for
 * `publicKey`.
 */
export interface EnrollmentRequest {
  readonly name: string
  readonly publicKey: string
  /** The hash of the join key, or undefined if the agent sent none. */
  readonly joinKeyHash?: string | undefined
  readonly address: string
  readonly platform?: string | undefined
  /** Set if the agent claims to have been enrolled before. */
  readonly receipt?: Receipt | undefined
  /**
   * The `agentKey` of a pending enrollment. Set only when an operator is approving that enrollment.
   */
  readonly approved?: string | undefined
}

/**
 * The error response to a token request. The agent retries if Retry-After is set, and gives up
 * otherwise.
 */
export interface EnrollmentRejection extends Pick<LocalReply, 'status' | 'error'> {
  /**
   * Response headers. The property name `fields` is part of the `agents.enroll` RPC, so it must not
   * change.
   */
  readonly fields?: ReplyHeaders
  /** Set if the node must tell this rejection from others. It is not sent to the agent. */
  readonly code?: ServerErrorCode | undefined
  /** What operators read in place of `error`. It is not sent to the agent. */
  readonly message?: string
}

export function createTemporaryRejection(
  status: number,
  error: string,
  retryAfterS = 1,
): EnrollmentRejection {
  return { status, error, fields: { 'Retry-After': String(retryAfterS) } }
}

export function forbidden(error: string): EnrollmentRejection {
  return { status: 403, error }
}

/** The record to write for an accepted enrollment request. */
export interface Admission extends EnrolledAgent, Pick<EnrollmentCandidate, 'replaces'> {
  /** If true, the agent is not enrolled yet, and the record is stored as awaiting approval. */
  readonly isCandidate?: boolean
}

interface AdmissionContext {
  readonly agentIndex: AgentIndex
  /** The join key sent by the agent, or undefined if the key or its tenant does not exist. */
  readonly joinKey: JoinKey | undefined
  readonly countJoinKeyUses: (joinKeyId: string) => number
  readonly getCandidate: (key: string) => EnrollmentCandidate | undefined
  readonly findCandidateByPublicKey: (publicKey: string) => EnrollmentCandidate | undefined
  readonly findConflict: (request: EnrolledAgent) => EndpointConflict | undefined
  /** Whether the enrolled agent with this public key has no tunnel on any node. */
  readonly isOffline: (publicKey: string) => boolean
  /** Whether an operator has recently deleted the agent with this public key. */
  readonly wasRecentlyDeleted: (publicKey: string) => boolean
  /** Whether an operator has rejected this re-imaged device's key pair. */
  readonly isRejected: (key: string, candidate: AgentRecord) => boolean
  /** Looks up a tenant ('' for none). Returns undefined if agents cannot enroll there. */
  readonly findTenant: (id: string) => { readonly incarnation: string | undefined } | undefined
  readonly nowMs: number
}

/**
 * Decides whether to accept an enrollment request for a new key pair. Does not write any records.
 *
 *     join key   agent name   outcome
 *     valid      available    enrolled; needs approval if the key says so or an endpoint is in use
 *     valid      taken        re-imaged device, if the key permits: enrolled, or needs approval
 *     invalid    available    needs approval, if a receipt shows an earlier enrollment
 */
export function admit(
  request: EnrollmentRequest,
  context: AdmissionContext,
): Admission | EnrollmentRejection {
  const { name, joinKeyHash, approved: approvedKey } = request
  const { agentIndex, joinKey, countJoinKeyUses, nowMs } = context
  const rejectUnlessRecoverable = (error: string) =>
    admitFromReceipt(request, context) ?? forbidden(error)
  if (approvedKey !== undefined) return admitApproved(request, approvedKey, context)
  if (joinKeyHash === undefined && request.receipt === undefined) {
    // A request with no join key and no receipt is a probe from `piko doctor`. Report whether the
    // agent is awaiting approval, but do not create or renew an approval request.
    const candidate = context.findCandidateByPublicKey(request.publicKey)
    if (candidate !== undefined) return createAwaitingApprovalRejection(candidate.agent)
  }
  if (joinKeyHash === undefined)
    return rejectUnlessRecoverable('this key pair is not enrolled: give a join key')
  if (joinKey === undefined) return rejectUnlessRecoverable('unknown join key')
  const { tenantId, names } = joinKey
  if (joinKey.endsAtMs <= nowMs) return rejectUnlessRecoverable('the join key has expired')
  if (!matchesEndpointPattern(names, name))
    return rejectUnlessRecoverable(`the join key is for ${names}, not for ${name}`)
  const key = agentKey({ tenantId, name })
  const agent = agentIndex.get(key)
  if (agent !== undefined) return admitReimaged(request, { key, agent }, joinKey, context)
  if (countJoinKeyUses(joinKeyId(joinKey.hash)) >= joinKey.uses)
    return rejectUnlessRecoverable('the join key is used up')
  return admitNew(request, joinKey, context)
}

/** Builds the record of an agent that enrolls with a join key. */
export function buildAgentRecord(
  joinKey: JoinKey,
  { name, publicKey }: Pick<EnrollmentRequest, 'name' | 'publicKey'>,
  nowMs: number,
): AgentRecord {
  const { tenantIncarnation, labels, names, shared = [] } = joinKey
  return {
    publicKey,
    state: 'approved',
    labels,
    listen: [...new Set([...expandListenPatterns(joinKey, name), ...shared])],
    ...(shared.length > 0 && { shared, joinKeyNames: names }),
    joinKeyId: joinKeyId(joinKey.hash),
    enrolledAtMs: nowMs,
    tenantIncarnation,
  }
}

function admitNew(request: EnrollmentRequest, joinKey: JoinKey, context: AdmissionContext) {
  const { tenantId, needsApproval } = joinKey
  const key = agentKey({ tenantId, name: request.name })
  const agent = buildAgentRecord(joinKey, request, context.nowMs)
  const overlapRejection = checkEndpointOverlap(context.agentIndex, { key, agent })
  if (overlapRejection !== undefined) return overlapRejection
  const conflict = context.findConflict({ key, agent })
  if (conflict === undefined && !needsApproval) return { key, agent }
  if (conflict?.isSettled === false && !needsApproval) {
    return createTemporaryRejection(409, `another identity serves ${conflict.pattern}`)
  }
  return { key, agent: { ...agent, ...toPendingState(request, 'new', conflict) } }
}

/**
 * Re-enrolls a re-imaged device. Only the key pair changes: the agent keeps its labels, endpoint
 * patterns and join key, so the join key's use count does not increase.
 */
function admitReimaged(
  request: EnrollmentRequest,
  existingAgent: EnrolledAgent,
  joinKey: JoinKey,
  context: AdmissionContext,
): Admission | EnrollmentRejection {
  const { name, publicKey, receipt } = request
  const reenrollPolicy = getReenrollPolicy(joinKey)
  if (reenrollPolicy === 'never' || context.agentIndex.isRevoked(existingAgent)) {
    const hint = 'choose another name, or have an operator clear it'
    return { status: 409, error: `${name} is enrolled with another key pair; ${hint}` }
  }
  const { key, agent } = existingAgent
  if (context.isRejected(key, { ...agent, publicKey }))
    return forbidden('an operator has rejected this key pair')
  const replacedPublicKey = agent.publicKey
  if (!context.isOffline(replacedPublicKey)) return createStillOnlineRejection(name)
  // A re-imaged device has no enrollment receipt, so a request with a receipt comes from the old
  // device. Require approval in that case, so that the old device cannot displace its replacement.
  if (reenrollPolicy === 'allow' && agent.state === 'approved' && receipt === undefined) {
    return { key, agent: { ...agent, publicKey }, replaces: replacedPublicKey }
  }
  const candidate = { ...agent, publicKey, ...toPendingState(request, 'reimaged') }
  return { key, agent: candidate, replaces: replacedPublicKey, isCandidate: true }
}

/**
 * Handles an agent that claims the cluster has lost its enrollment record. Returns undefined if the
 * agent cannot be queued for approval. The reason is not disclosed, because the client is
 * unauthenticated.
 */
function admitFromReceipt(request: EnrollmentRequest, context: AdmissionContext) {
  const { name, publicKey, receipt } = request
  if (receipt === undefined || context.wasRecentlyDeleted(publicKey)) return undefined
  const {
    tenant_id: tenantId,
    join_key_id: id,
    listen: listenPatterns,
    shared: sharedPatterns,
    labels,
  } = receipt
  const tenant = context.findTenant(tenantId)
  if (tenant === undefined)
    return createTemporaryRejection(403, 'the tenant of the agent is unknown', 5)
  const key = agentKey({ tenantId, name })
  if (context.agentIndex.get(key) !== undefined) return undefined
  const enrollmentInfo = {
    joinKeyId: id,
    joinKeyNames: receipt.join_key_names,
    // A renewed request keeps its time, by which a concurrent removal identifies the agent.
    enrolledAtMs: context.getCandidate(key)?.agent.enrolledAtMs ?? context.nowMs,
    tenantIncarnation: tenant.incarnation,
  }
  const agent = {
    publicKey,
    state: 'pending',
    labels,
    listen: listenPatterns,
    shared: sharedPatterns,
    ...enrollmentInfo,
  } as const
  const pendingState = toPendingState(request, 'forgotten', context.findConflict({ key, agent }))
  return { key, agent: { ...agent, ...pendingState }, isCandidate: true }
}

/**
 * Handles an operator's approval. Revalidates the request, because the cluster state may have
 * changed while it was pending.
 */
function admitApproved(
  { name, publicKey }: EnrollmentRequest,
  key: string,
  context: AdmissionContext,
) {
  const candidate = context.getCandidate(key)
  const existing = context.agentIndex.get(key)
  if (candidate?.agent.publicKey !== publicKey || candidate.replaces !== existing?.publicKey) {
    return { status: 409, error: `${name} was changed at the same time; try again` }
  }
  const { waiting: _, ...properties } = existing ?? candidate.agent
  const agent = { ...properties, publicKey, state: 'approved' } as const
  if (existing === undefined)
    return checkEndpointOverlap(context.agentIndex, { key, agent }) ?? { key, agent }
  return context.isOffline(existing.publicKey)
    ? { key, agent, replaces: existing.publicKey }
    : createStillOnlineRejection(name)
}

function toPendingState(
  { address, platform = '' }: EnrollmentRequest,
  cause: PendingApproval['cause'],
  conflict?: EndpointConflict,
) {
  const pendingApproval = { cause, address, platform, contested: conflict?.pattern }
  return { state: 'pending', waiting: pendingApproval } as const
}

export function checkEndpointOverlap(
  agentIndex: AgentIndex,
  enrolledAgent: EnrolledAgent,
): EnrollmentRejection | undefined {
  const overlap = agentIndex.findEndpointOverlap(enrolledAgent)
  if (overlap === undefined) return undefined
  const message = `the endpoint pattern "${overlap}" overlaps the endpoints of another device`
  return { status: 409, message, error: `${overlap} overlaps the endpoints of another agent` }
}

function createStillOnlineRejection(name: string): EnrollmentRejection {
  return {
    ...createTemporaryRejection(409, `${name} is online with another key pair`, 2),
    message: `another device is online under the name ${name}; stop or delete that device first`,
  }
}

const CAUSE_MESSAGES = {
  new: 'it is new',
  reimaged: 'it is reimaged, and asks for its name with a new key pair',
  forgotten: 'the cluster has forgotten it',
} as const satisfies Record<PendingApproval['cause'], string>

/**
 * Builds the error response for an agent that is awaiting approval. It includes the key
 * fingerprint, which an operator uses to identify the agent.
 */
export function createAwaitingApprovalRejection({
  publicKey,
  waiting,
}: EnrolledAgent['agent']): EnrollmentRejection {
  const { cause = 'new', contested: contestedPattern } = waiting ?? {}
  const conflictClause =
    contestedPattern === undefined ? '' : `, and another identity served ${contestedPattern}`
  const fingerprintClause = `its key fingerprint is ${getKeyFingerprint(publicKey)}`
  const error =
    'the agent waits for the approval of an operator: ' +
    `${CAUSE_MESSAGES[cause]}${conflictClause}; ${fingerprintClause}`
  return { ...createTemporaryRejection(403, error, 2), code: 'approval-pending' }
}
