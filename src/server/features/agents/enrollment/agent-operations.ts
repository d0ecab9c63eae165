import { DAY_MS } from '../../../../std/duration.ts'
import { WRITTEN } from '../../../admin/api/members.ts'
import { ApiError, olderNodeError, operation } from '../../../admin/api/operation.ts'
import {
  list,
  mayBeEmpty,
  type MembersOf,
  nonEmpty,
  object,
  optional,
  table,
  text,
} from '../../../admin/api/schema.ts'
import type { Written } from '../../../records/record-backend.ts'
import { RecordError, type RecordErrorCode } from '../../../records/record-set.ts'
import type { NodeServices } from '../../feature.ts'
import {
  AGENT,
  AGENT_CHANGE,
  agentKey,
  type AgentName,
  agentOf,
  type AgentRecord,
  CANDIDATE,
  candidateOf,
  keyFingerprint,
  splitAgentKey,
  STEPS,
} from '../agent-record.ts'
import { overlapRefusal } from './admission.ts'
import { CLEARED, JOIN_KEY, listenOf } from './join-key.ts'
import { ENROLL, ENROLL_TIMEOUT_MS, hasDurableStorage } from './registrar.ts'
import { enrollmentId, type Roster } from './roster.ts'
import { mistakeInTerms } from './terms.ts'

const UNDECIDED = new Set<RecordErrorCode>(['minority', 'not-confirmed'])

interface Source {
  readonly node: NodeServices
  readonly roster: Roster
}

const AGENT_PARAMETERS = {
  params: { name: text('The name under which the agent enrolled.', { maxLength: 63 }) },
  query: { tenant: mayBeEmpty(text("The agent's tenant.", { default: '' })) },
}

const changed = object('ChangedAgent', 'The change takes effect on all nodes.', WRITTEN)

const approveAgent = operation({
  id: 'approveAgent',
  method: 'POST',
  path: '/agents/{name}/approve',
  scope: 'write',
  summary: 'Approves a pending agent.',
  description: 'The agent connects on its next retry.',
  params: AGENT_PARAMETERS.params,
  query: {
    ...AGENT_PARAMETERS.query,
    key_fingerprint: optional(
      nonEmpty(text('Approve only this key pair; any other results in 409. Required for a forgotten agent.')),
    ),
  },
  response: changed,
  respond: async ({ node }: Source, { params: { name }, query }) =>
    approve(node, agentKey({ tenantId: query.tenant, name }), query.key_fingerprint),
})

const TERMS = {
  labels: optional(mayBeEmpty(table('Replaces the labels assigned to the agent.', text('The label value.')))),
  listen: optional(
    nonEmpty(
      list(
        'Replaces the endpoints that the agent may listen on, including shared ones: IDs, or ' +
          'prefixes ending in `*`. `{name}` expands to the agent name.',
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
  summary: 'Changes the labels or the endpoints of an enrolled agent.',
  description:
    "Within 2 s, all nodes close the agent's tunnels that `listen` no longer permits. " +
      'Endpoints that belong to another agent are rejected with 409, unless their join key ' +
      'shares them.',
  ...AGENT_PARAMETERS,
  body: object('AgentChange', 'The properties to change. Omitted properties keep their values.', TERMS),
  auditFields: ({ listen }) => (listen === undefined ? {} : { listen: listen.join(' ') }),
  response: changed,
  respond: async (source: Source, { params: { name }, query: { tenant: tenantId }, body }) =>
    change(source, { tenantId, name }, body),
})

const removeAgent = operation({
  id: 'removeAgent',
  method: 'POST',
  path: '/agents/{name}/remove',
  scope: 'write',
  summary: "Revokes an enrolled agent's access.",
  description:
    "Within 2 s, all nodes close the agent's tunnels. They reject its name and its key pair " +
      'until the agent is cleared.',
  ...AGENT_PARAMETERS,
  response: changed,
  respond: async ({ node }: Source, { params: { name }, query: { tenant: tenantId } }) =>
    remove(node, agentKey({ tenantId, name })),
})

const clearAgent = operation({
  id: 'clearAgent',
  method: 'DELETE',
  path: '/agents/{name}',
  scope: 'write',
  summary: 'Deletes an enrolled agent, so that its name and its key pair can enroll again.',
  description:
    "The agent's tunnels are closed. Its join key use is not refunded. Without a quorum, the " +
      'agent is only removed and a warning is returned; if it was already removed, the status ' +
      'is 503.',
  ...AGENT_PARAMETERS,
  response: changed,
  respond: async ({ node }: Source, { params: { name }, query: { tenant: tenantId } }) =>
    clearOrRemove(node, agentKey({ tenantId, name })),
})

export const AGENT_OPERATIONS = [approveAgent, changeAgent, removeAgent, clearAgent]

async function approve(node: NodeServices, key: string, fingerprint: string | undefined) {
  const { records, config } = node
  const { value: enrolled, swap } = await records.readForSwap(AGENT, key)
  const candidate = candidateOf(records, key)?.agent
  const agent = candidate ?? enrolled
  if (agent === undefined) return notEnrolled(key)
  if (agent.state === 'removed') return wasRemoved(key)
  // A forgotten agent has presented no join key. Require the fingerprint, so that a script which
  // approves all pending agents cannot let in an unauthenticated client.
  if (agent.waiting?.cause === 'forgotten' && fingerprint === undefined) {
    const advice = "approve it with the key fingerprint from the agent's log"
    return new ApiError(409, `nothing proves that ${key} was enrolled before; ${advice}`)
  }
  const own = keyFingerprint(agent.publicKey)
  if ((fingerprint ?? own) !== own)
    return new ApiError(409, `${key} has the key fingerprint ${own}`)
  if (candidate !== undefined) return approveCandidate(node, key, candidate)
  if (agent.state === 'approved') return { durable: hasDurableStorage(config) }
  const value = { ...agent, state: 'approved', waiting: undefined } as const
  return (await swap({ value, step: STEPS.approve })) ?? changedMeanwhile(key)
}

/**
 * A candidate does not hold its name or endpoints yet, so it has to be enrolled through the
 * registrar.
 */
async function approveCandidate(node: NodeServices, key: string, agent: AgentRecord) {
  const { publicKey, waiting } = agent
  const { name } = splitAgentKey(key)
  const applicant = { name, publicKey, address: waiting?.address ?? '', approved: key }
  const outcome = await node.calls.call(node.nodeId, ENROLL, applicant, ENROLL_TIMEOUT_MS)
  if ('error' in outcome) return new ApiError(outcome.status === 503 ? 503 : 409, outcome.error)
  if (outcome.key === key) return { durable: hasDurableStorage(node.config) }
  return new ApiError(409, `its key pair is enrolled as ${outcome.key}`)
}

async function change({ node, roster }: Source, name: AgentName, terms: MembersOf<typeof TERMS>) {
  const { records } = node
  const key = agentKey(name)
  if (terms.labels === undefined && terms.listen === undefined) {
    return new ApiError(400, 'nothing to change: give labels, listen or both')
  }
  const patterns = terms.listen && [...new Set(listenOf({ listen: terms.listen }, name.name))]
  const mistake = mistakeInTerms({ ...terms, listen: patterns }, name.tenantId)
  if (mistake !== undefined) return new ApiError(400, mistake)
  const older = olderNodeError(node.table, 'changes-agents', 'changes of agents')
  if (older !== undefined) return older
  const { swap } = await records.readForSwap(AGENT_CHANGE, key)
  const agent = agentOf(records, key)
  if (agent === undefined) return notEnrolled(key)
  if (agent.state === 'removed') return wasRemoved(key)
  const [labels, listen] = [terms.labels ?? agent.labels, patterns ?? agent.listen]
  const added = listen.filter((pattern) => !agent.listen.includes(pattern))
  const overlap = overlapRefusal(roster, { key, agent: { ...agent, listen: added } })
  if (overlap !== undefined) return new ApiError(overlap.status, overlap.error)
  const value = { labels, listen, enrolledAtMs: agent.enrolledAtMs }
  return (await swap({ value })) ?? changedMeanwhile(key)
}

/**
 * Removes an agent. This is a plain write, so it works without a quorum and without the
 * coordinator.
 */
async function remove({ records }: NodeServices, key: string): Promise<Written | ApiError> {
  const put = async (agent: AgentRecord) =>
    records.putAll(AGENT, [[key, { value: { ...agent, state: 'removed' }, step: STEPS.remove }]])
  const known = records.get(AGENT, key)?.value
  const written = known && (await put(known))
  // Fetch the latest record, since this node may have missed an enrollment or re-enrollment.
  await records.readForSwap(AGENT, key, 'best-effort').catch((error: unknown) => {
    if (written === undefined) throw error
  })
  const agent = records.get(AGENT, key)?.value
  if (agent !== undefined) {
    return agent.state === 'removed' && written !== undefined ? written : put(agent)
  }
  // A forgotten agent's claims are unverified, so its removal reserves no endpoints.
  const forgotten = candidateOf(records, key)?.agent
  return written ?? (forgotten ? put({ ...forgotten, listen: [] }) : notEnrolled(key))
}

/**
 * Clears an agent, falling back to removing it. Clearing also revokes access, and that part needs
 * no quorum.
 */
async function clearOrRemove(node: NodeServices, key: string): Promise<Written | ApiError> {
  try {
    return await clear(node, key)
  } catch (error) {
    const isUndecided = error instanceof RecordError && UNDECIDED.has(error.code)
    const state = node.records.get(AGENT, key)?.value.state ?? 'removed'
    if (!isUndecided || state === 'removed') throw error
    const removed = await remove(node, key)
    if (removed instanceof ApiError) return removed
    const warning = `${key} is removed, but its name is not free; clear it again later`
    return { ...removed, warnings: [`${warning}: ${error.message}`] }
  }
}

/** Clears an agent. This frees its name and undoes a removal, so both writes need a quorum. */
async function clear({ records }: NodeServices, key: string): Promise<Written | ApiError> {
  const { value: agent, nowMs, swap } = await records.readForSwap(AGENT, key)
  if (agent === undefined) {
    return records.get(CANDIDATE, key) ? records.delete(CANDIDATE, key) : notEnrolled(key)
  }
  const { joinKeyId } = agent
  const endMs = Math.max(nowMs, records.get(JOIN_KEY, joinKeyId)?.value.endsAtMs ?? 0)
  // Write CLEARED first, so that a crash between the two writes cannot refund a join key use. The
  // marker outlives the join key by a day.
  const mark = { value: { joinKeyId }, expiresAtMs: endMs + DAY_MS }
  const marked = await records.compareAndSet(CLEARED, enrollmentId({ key, agent }), () => mark)
  const cleared = marked && (await swap({ step: STEPS.clear }))
  if (cleared === undefined) return changedMeanwhile(key)
  // The leftover records have no effect, so failing to delete them does not fail the operation.
  for (const kind of [AGENT_CHANGE, CANDIDATE]) {
    if (records.has(kind, key)) await records.delete(kind, key).catch(() => {})
  }
  return cleared
}

function wasRemoved(key: string): ApiError {
  return new ApiError(409, `${key} was removed; clear it, and let it enroll again`)
}

function changedMeanwhile(key: string): ApiError {
  return new ApiError(409, `${key} was changed at the same time; try again`)
}

function notEnrolled(key: string): ApiError {
  return new ApiError(404, `no agent is enrolled as ${JSON.stringify(key)}`)
}
