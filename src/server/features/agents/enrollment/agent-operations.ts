import { DAY_MS } from '#std/duration.ts'
import { WRITE_RESULT_PROPERTIES } from '../../../admin/api/property-schemas.ts'
import { ApiError } from '../../../admin/api/api-error.ts'
import { operation } from '../../../admin/api/operation.ts'
import {
  list,
  mayBeEmpty,
  type InferProperties,
  nonEmpty,
  object,
  optional,
  dictionary,
  text,
} from '../../../admin/api/schema.ts'
import type { WriteResult } from '../../../state/records/record-backend.ts'
import { RecordError, type RecordErrorCode } from '../../../state/records/store/record-set.ts'
import type { NodeServices } from '../../feature.ts'
import {
  AGENT_RECORD,
  AGENT_CHANGE_RECORD,
  AGENT_REMOVAL_RECORD,
  agentKey,
  type AgentName,
  getAgentRecord,
  type AgentRecord,
  CANDIDATE_RECORD,
  getCandidate,
  getKeyFingerprint,
  isRemoved,
  rejectionKey,
  splitAgentKey,
  VERSION_INCREMENTS,
} from '../agent-record.ts'
import { checkEndpointOverlap, type EnrollmentRejection } from './admission.ts'
import { discardRemoval, writeRemoval } from './agent-removal.ts'
import { AGENT_TOMBSTONE, JOIN_KEY, expandListenPatterns } from './join-key.ts'
import { ENROLL_CALL, ENROLL_TIMEOUT_MS, hasDurableStorage } from './registrar.ts'
import { getEnrollmentId, type AgentIndex } from './agent-index.ts'
import { validateAgentAttributes } from './agent-attributes.ts'

const NO_QUORUM_CODES = new Set<RecordErrorCode>(['minority', 'not-confirmed'])

const REJECTION_TTL_MS = 30 * DAY_MS

interface EnrollmentContext {
  readonly node: NodeServices
  readonly agentIndex: AgentIndex
}

const AGENT_PARAMETERS = {
  params: { name: text('The name under which the agent enrolled.', { maxLength: 63 }) },
  query: { tenant: mayBeEmpty(text("The agent's tenant.", { default: '' })) },
}

const changeResultSchema = object(
  'ChangedAgent',
  'The result of changing an agent. The change takes effect on all nodes.',
  WRITE_RESULT_PROPERTIES,
)

const approveAgent = operation({
  id: 'approveAgent',
  method: 'POST',
  path: '/agents/{name}/approve',
  scope: 'write',
  resource: 'device',
  confinedBy: 'query',
  summary: 'Approves a pending agent.',
  description: 'Once approved, the agent connects on its next retry.',
  params: AGENT_PARAMETERS.params,
  query: {
    ...AGENT_PARAMETERS.query,
    key_fingerprint: optional(
      nonEmpty(
        text(
          "The expected fingerprint of the agent's public key. If it does not match, the " +
            "request fails with 409. Required if the agent's `cause` is `forgotten`.",
        ),
      ),
    ),
  },
  response: changeResultSchema,
  respond: async ({ node }: EnrollmentContext, { params: { name }, query }) =>
    approve(node, agentKey({ tenantId: query.tenant, name }), query.key_fingerprint),
})

const rejectAgent = operation({
  id: 'rejectAgent',
  method: 'POST',
  path: '/agents/{name}/reject',
  scope: 'write',
  resource: 'device',
  confinedBy: 'query',
  summary: "Rejects the new key pair that requests an enrolled agent's name.",
  description:
    'The enrolled agent keeps its access, and the new key pair is refused for 30 days. Fails ' +
    'with 409 unless a request with the `cause` `reimaged` is pending.',
  params: AGENT_PARAMETERS.params,
  query: {
    ...AGENT_PARAMETERS.query,
    key_fingerprint: optional(
      nonEmpty(
        text(
          "The new key's expected fingerprint. If it does not match, the request fails with 409.",
        ),
      ),
    ),
  },
  response: changeResultSchema,
  respond: async ({ node }: EnrollmentContext, { params: { name }, query }) =>
    reject(node, agentKey({ tenantId: query.tenant, name }), query.key_fingerprint),
})

const CHANGE_PROPERTIES = {
  labels: optional(
    mayBeEmpty(dictionary('Replaces the labels assigned to the agent.', text('The label value.'))),
  ),
  listen: optional(
    nonEmpty(
      list(
        'Replaces the list of endpoints that the agent may listen on, including shared ' +
          'endpoints. Each entry is an endpoint ID, or a prefix ending in `*`. `{name}` ' +
          'expands to the agent name.',
        text('A pattern.'),
      ),
    ),
  ),
}

const changeAgent = operation({
  id: 'changeAgent',
  method: 'PATCH',
  path: '/agents/{name}',
  scope: 'write',
  resource: 'device',
  confinedBy: 'query',
  summary: 'Changes the labels or the endpoints of an enrolled agent.',
  description:
    "If an endpoint is removed from `listen`, all nodes close the agent's tunnels for it " +
    'within 2 s. Adding an endpoint that belongs to another agent fails with 409, unless the ' +
    'join key marks that endpoint as shared.',
  ...AGENT_PARAMETERS,
  body: object(
    'AgentChange',
    'The properties to change. Omitted properties keep their values.',
    CHANGE_PROPERTIES,
  ),
  auditFields: ({ listen: listenPatterns }) =>
    listenPatterns === undefined ? {} : { listen: listenPatterns.join(' ') },
  response: changeResultSchema,
  respond: async (
    context: EnrollmentContext,
    { params: { name }, query: { tenant: tenantId }, body },
  ) => applyChange(context, { tenantId, name }, body),
})

const removeAgent = operation({
  id: 'removeAgent',
  method: 'POST',
  path: '/agents/{name}/remove',
  scope: 'write',
  resource: 'device',
  confinedBy: 'query',
  summary: "Revokes an enrolled agent's access.",
  description:
    "Within 2 s, all nodes close the agent's tunnels. The agent's name and key pair are " +
    'rejected until the agent is deleted. To refuse only the new key pair of a `reimaged` ' +
    'agent, use `rejectAgent`.',
  ...AGENT_PARAMETERS,
  response: changeResultSchema,
  respond: async ({ node }: EnrollmentContext, { params: { name }, query: { tenant: tenantId } }) =>
    remove(node, agentKey({ tenantId, name })),
})

const clearAgent = operation({
  id: 'clearAgent',
  method: 'DELETE',
  path: '/agents/{name}',
  scope: 'write',
  resource: 'device',
  confinedBy: 'query',
  summary: 'Deletes an enrolled agent, so that its name and its key pair can enroll again.',
  description:
    "Closes the agent's tunnels. The join key's use count does not decrease. Deleting " +
    "requires a quorum. Without one, the request only revokes the agent's access and returns " +
    'a warning, or fails with 503 if the access was already revoked.',
  ...AGENT_PARAMETERS,
  response: changeResultSchema,
  respond: async ({ node }: EnrollmentContext, { params: { name }, query: { tenant: tenantId } }) =>
    clearOrRemove(node, agentKey({ tenantId, name })),
})

export const AGENT_OPERATIONS = [approveAgent, rejectAgent, changeAgent, removeAgent, clearAgent]

async function approve(node: NodeServices, key: string, fingerprintClause: string | undefined) {
  const { records, config } = node
  const { value: enrolledAgent, swap } = await records.beginCompareAndSet(AGENT_RECORD, key)
  const candidate = getCandidate(records, key)?.agent
  const agent = candidate ?? enrolledAgent
  if (agent === undefined) return notEnrolledError(key)
  if (isRemoved(records, key, agent)) return agentRemovedError(key)
  // An agent whose record was lost has no valid join key. Require the fingerprint, so that a script
  // which approves all pending agents cannot let in an unauthenticated client.
  if (agent.waiting?.cause === 'forgotten' && fingerprintClause === undefined) {
    return new ApiError(
      'conflict',
      `the cluster has no record of the earlier enrollment of ${key}, so approving it needs ` +
        "the key fingerprint from the agent's log (--key-fingerprint)",
    )
  }
  const mismatch = checkFingerprint(key, agent, fingerprintClause)
  if (mismatch !== undefined) return mismatch
  if (candidate !== undefined) return approveCandidate(node, key, candidate)
  if (agent.state === 'approved') return { durable: hasDurableStorage(config) }
  const value = { ...agent, state: 'approved', waiting: undefined } as const
  return (await swap({ value, step: VERSION_INCREMENTS.update })) ?? conflictError(key)
}

/**
 * Approves an agent that has no agent record for its key pair yet. Its name and endpoints are not
 * reserved, so the enrollment must go through the registrar node.
 */
async function approveCandidate(node: NodeServices, key: string, agent: AgentRecord) {
  const { publicKey, waiting } = agent
  const { name } = splitAgentKey(key)
  const request = { name, publicKey, address: waiting?.address ?? '', approved: key }
  const outcome = await node.calls.call(node.nodeId, ENROLL_CALL, request, ENROLL_TIMEOUT_MS)
  if ('error' in outcome) return toRejectionError(outcome)
  if (outcome.key === key) return { durable: hasDurableStorage(node.config) }
  return new ApiError(
    'conflict',
    `the key pair of ${key} is already enrolled under the name ${outcome.key}`,
  )
}

/** Stores the rejection, because the device would otherwise repeat its request within seconds. */
async function reject({ records }: NodeServices, key: string, fingerprint: string | undefined) {
  const { value: enrolledAgent, nowMs } = await records.beginCompareAndSet(AGENT_RECORD, key)
  if (enrolledAgent === undefined) return notEnrolledError(key)
  const candidate = getCandidate(records, key)?.agent
  if (candidate === undefined)
    return new ApiError('conflict', `no new key pair is requesting the name ${key}`)
  const mismatch = checkFingerprint(key, candidate, fingerprint)
  if (mismatch !== undefined) return mismatch
  const id = rejectionKey(key, candidate)
  const result = await records.put(AGENT_REMOVAL_RECORD, id, {}, nowMs + REJECTION_TTL_MS)
  // Free the request's place in the waiting list. A leftover record has no effect.
  if (records.get(CANDIDATE_RECORD, key)?.value.agent.publicKey === candidate.publicKey)
    await records.delete(CANDIDATE_RECORD, key).catch(() => {})
  const wasApproved = getAgentRecord(records, key)?.publicKey === candidate.publicKey
  return wasApproved ? conflictError(key) : result
}

function checkFingerprint(key: string, agent: AgentRecord, expected: string | undefined) {
  const actual = getKeyFingerprint(agent.publicKey)
  if (expected === undefined || expected === actual) return undefined
  return new ApiError(
    'conflict',
    `the fingerprint does not match: the key of ${key} has the fingerprint ${actual}`,
  )
}

function toRejectionError({ status, error, message = error }: EnrollmentRejection): ApiError {
  return new ApiError(status === 503 ? 'unavailable' : 'conflict', message)
}

async function applyChange(
  { node, agentIndex }: EnrollmentContext,
  name: AgentName,
  changes: InferProperties<typeof CHANGE_PROPERTIES>,
) {
  const { records } = node
  const key = agentKey(name)
  if (changes.labels === undefined && changes.listen === undefined) {
    return new ApiError('invalid-request', 'nothing to change: give labels, listen or both')
  }
  const patterns = changes.listen && [
    ...new Set(expandListenPatterns({ listen: changes.listen }, name.name)),
  ]
  const validationError = validateAgentAttributes({ ...changes, listen: patterns }, name.tenantId)
  if (validationError !== undefined) return validationError
  const { swap } = await records.beginCompareAndSet(AGENT_CHANGE_RECORD, key)
  const agent = getAgentRecord(records, key)
  if (agent === undefined) return notEnrolledError(key)
  if (agent.state === 'removed') return agentRemovedError(key)
  const [labels, listenPatterns] = [changes.labels ?? agent.labels, patterns ?? agent.listen]
  const addedPatterns = listenPatterns.filter((pattern) => !agent.listen.includes(pattern))
  const overlapRejection = checkEndpointOverlap(agentIndex, {
    key,
    agent: { ...agent, listen: addedPatterns },
  })
  if (overlapRejection !== undefined) return toRejectionError(overlapRejection)
  const value = { labels, listen: listenPatterns, enrolledAtMs: agent.enrolledAtMs }
  return (await swap({ value })) ?? conflictError(key)
}

/**
 * Revokes an agent's access. Uses plain writes instead of consensus, so it works without a quorum
 * or a coordinator.
 */
async function remove({ records }: NodeServices, key: string): Promise<WriteResult | ApiError> {
  const putRemoval = async (agent: AgentRecord) => writeRemoval(records, { key, agent })
  const localAgent = records.get(AGENT_RECORD, key)?.value
  const writeResult = localAgent && (await putRemoval(localAgent))
  // Fetch the latest record, since this node may have missed an enrollment or re-enrollment.
  await records.beginCompareAndSet(AGENT_RECORD, key, 'best-effort').catch((error: unknown) => {
    if (writeResult === undefined) throw error
  })
  const agent = records.get(AGENT_RECORD, key)?.value
  if (agent !== undefined) {
    const isDone = agent.state === 'removed' && agent.enrolledAtMs === localAgent?.enrolledAtMs
    return isDone && writeResult !== undefined ? writeResult : putRemoval(agent)
  }
  // The endpoint patterns in an unapproved request are unverified, so store the removed agent
  // without any.
  const unapprovedAgent = getCandidate(records, key)?.agent
  return (
    writeResult ??
    (unapprovedAgent ? putRemoval({ ...unapprovedAgent, listen: [] }) : notEnrolledError(key))
  )
}

/** Deletes an agent. Without a quorum, falls back to only revoking the agent's access. */
async function clearOrRemove(node: NodeServices, key: string): Promise<WriteResult | ApiError> {
  try {
    return await clear(node, key)
  } catch (error) {
    const lacksQuorum = error instanceof RecordError && NO_QUORUM_CODES.has(error.code)
    const state = getAgentRecord(node.records, key)?.state ?? 'removed'
    if (!lacksQuorum || state === 'removed') throw error
    const removeResult = await remove(node, key)
    if (removeResult instanceof ApiError) return removeResult
    const warning = `${key} was revoked, but its name is still taken; delete it again later`
    return { ...removeResult, warnings: [`${warning}: ${error.message}`] }
  }
}

/**
 * Deletes an agent. This frees its name and undoes any revocation, so both writes require a quorum.
 */
async function clear({ records }: NodeServices, key: string): Promise<WriteResult | ApiError> {
  const { value: agent, nowMs, swap } = await records.beginCompareAndSet(AGENT_RECORD, key)
  if (agent === undefined) {
    return records.get(CANDIDATE_RECORD, key)
      ? records.delete(CANDIDATE_RECORD, key)
      : notEnrolledError(key)
  }
  const { joinKeyId } = agent
  const joinKeyExpiresAtMs = Math.max(nowMs, records.get(JOIN_KEY, joinKeyId)?.value.endsAtMs ?? 0)
  // Write the agent's tombstone first, so that a crash between the two writes cannot decrease the
  // join key's use count. The tombstone expires one day after the join key.
  const clearedMarker = { value: { joinKeyId }, expiresAtMs: joinKeyExpiresAtMs + DAY_MS }
  const markerResult = await records.compareAndSet(
    AGENT_TOMBSTONE,
    getEnrollmentId({ key, agent }),
    () => clearedMarker,
  )
  const deleteResult = markerResult && (await swap({ step: VERSION_INCREMENTS.clear }))
  if (deleteResult === undefined) return conflictError(key)
  // The leftover records have no effect, so failing to delete them does not fail the operation.
  for (const kind of [AGENT_CHANGE_RECORD, CANDIDATE_RECORD]) {
    if (records.has(kind, key)) await records.delete(kind, key).catch(() => {})
  }
  await discardRemoval(records, { key, agent }, deleteResult, nowMs).catch(() => {})
  return deleteResult
}

function agentRemovedError(key: string): ApiError {
  return new ApiError(
    'conflict',
    `${key} has been revoked; to use it again, run "piko device delete" and enroll it again`,
  )
}

function conflictError(key: string): ApiError {
  return new ApiError(
    'concurrent-change',
    `another request changed ${key} at the same time; try again`,
  )
}

function notEnrolledError(key: string): ApiError {
  return new ApiError('not-found', `no device is enrolled as ${JSON.stringify(key)}`)
}
