import { DAY_MS } from '../../../../std/duration.ts'
import { WRITTEN } from '../../../admin/api/members.ts'
import { ApiError, operation } from '../../../admin/api/operation.ts'
import { mayBeEmpty, object, text } from '../../../admin/api/schema.ts'
import type { Written } from '../../../records/record-backend.ts'
import { RecordError, type RecordErrorCode } from '../../../records/record-set.ts'
import type { NodeServices } from '../../feature.ts'
import { AGENT, agentKey, type AgentRecord } from '../agent-record.ts'
import { CLEARED, JOIN_KEY } from './join-key.ts'
import { hasDurableStorage } from './registrar.ts'
import { enrollmentId } from './roster.ts'

/**
 * How far each change raises the version of an AGENT record (`Replacement.step`). Two sides of a
 * partition may change the same enrollment, and their clocks must not decide the outcome. A removal
 * wins against an approval. Clearing wins against a removal, or a late removal of the old agent
 * would overwrite the one that has enrolled under its name since.
 */
const STEPS = { approve: 1, remove: 2, clear: 1_000 } as const

const UNDECIDED = new Set<RecordErrorCode>(['minority', 'not-confirmed'])

interface Source {
  readonly node: NodeServices
}

const AGENT_PARAMETERS = {
  params: { name: text('The name under which the agent enrolled.', { maxLength: 63 }) },
  query: { tenant: mayBeEmpty(text('Its tenant.', { default: '' })) },
}

const changed = object('ChangedAgent', 'All nodes treat the agent accordingly.', WRITTEN)

const approveAgent = operation({
  id: 'approveAgent',
  method: 'POST',
  path: '/agents/{name}/approve',
  scope: 'write',
  summary: 'Lets in an agent that waits for approval.',
  description: 'It connects with its next attempt.',
  ...AGENT_PARAMETERS,
  response: changed,
  respond: async ({ node }: Source, { params: { name }, query: { tenant: tenantId } }) =>
    approve(node, agentKey({ tenantId, name })),
})

const removeAgent = operation({
  id: 'removeAgent',
  method: 'POST',
  path: '/agents/{name}/remove',
  scope: 'write',
  summary: 'Shuts out an enrolled agent.',
  description:
    'Within 2 s all nodes end its tunnels. They refuse its name and its key pair until it is ' +
    'cleared.',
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
  summary: 'Forgets an enrolled agent, so that its name and its key pair can enroll again.',
  description:
    'Its tunnels end. The use of its join key stays spent. Without a majority of the nodes, the ' +
    'agent is only removed, with a warning; for one that is removed already, the status is 503.',
  ...AGENT_PARAMETERS,
  response: changed,
  respond: async ({ node }: Source, { params: { name }, query: { tenant: tenantId } }) =>
    clearOrRemove(node, agentKey({ tenantId, name })),
})

export const AGENT_OPERATIONS = [approveAgent, removeAgent, clearAgent]

async function approve({ records, config }: NodeServices, key: string) {
  const { value: agent, swap } = await records.readForSwap(AGENT, key)
  if (agent === undefined) return notEnrolled(key)
  if (agent.state === 'removed') {
    return new ApiError(409, `${key} was removed; clear it, and let it enroll again`)
  }
  // A second approval must not be written: two steps would equal that of a removal.
  if (agent.state === 'approved') return { durable: hasDurableStorage(config) }
  const written = await swap({ value: { ...agent, state: 'approved' }, step: STEPS.approve })
  return written ?? changedMeanwhile(key)
}

/** A removal is a plain write, so it works in a minority and without the coordinating node. */
async function remove({ records }: NodeServices, key: string): Promise<Written | ApiError> {
  const put = async (agent: AgentRecord) =>
    records.putAll(AGENT, [[key, { value: { ...agent, state: 'removed' }, step: STEPS.remove }]])
  const known = records.get(AGENT, key)?.value
  const written = known && (await put(known))
  // This node may have missed that the agent has enrolled, or has enrolled anew.
  await records.readForSwap(AGENT, key, 'best-effort').catch((error: unknown) => {
    if (written === undefined) throw error
  })
  const agent = records.get(AGENT, key)?.value
  if (agent === undefined) return written ?? notEnrolled(key)
  return agent.state === 'removed' && written !== undefined ? written : put(agent)
}

/** Clearing also takes access away, and that half of it needs no majority. */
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

/** Clearing frees a name and undoes a removal, so both of its writes need a majority. */
async function clear({ records }: NodeServices, key: string): Promise<Written | ApiError> {
  const { value: agent, nowMs, swap } = await records.readForSwap(AGENT, key)
  if (agent === undefined) return notEnrolled(key)
  const { joinKeyId } = agent
  const endMs = Math.max(nowMs, records.get(JOIN_KEY, joinKeyId)?.value.endsAtMs ?? 0)
  // CLEARED comes first, so that a crash between the two writes cannot free a use of the join key.
  // It lasts a day longer than the key can be used.
  const mark = { value: { joinKeyId }, expiresAtMs: endMs + DAY_MS }
  const marked = await records.compareAndSet(CLEARED, enrollmentId({ key, agent }), () => mark)
  return (marked && (await swap({ step: STEPS.clear }))) ?? changedMeanwhile(key)
}

function changedMeanwhile(key: string): ApiError {
  return new ApiError(409, `${key} was changed at the same time; try again`)
}

function notEnrolled(key: string): ApiError {
  return new ApiError(404, `no agent is enrolled as ${JSON.stringify(key)}`)
}
