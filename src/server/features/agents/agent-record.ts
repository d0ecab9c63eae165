import { createHash } from 'node:crypto'
import type { Grant } from '#io/auth/tokens/grant.ts'
import { shapeValidator } from '#std/shape.ts'
import {
  defineRecordKind,
  type RecordHandler,
  recordHandler,
  type RecordReader,
} from '../../state/records/record-kind.ts'

/**
 * The states of an enrolled agent. `remove` revokes the agent's access but keeps its record.
 * `clear` deletes the record, in any state.
 *
 *     enrolls ──▶ pending ──approve──▶ approved ──remove──▶ removed ──clear──▶ (no record)
 *        └──── a join key that needs no approval ──▲
 */
const AGENT_STATES = ['pending', 'approved', 'removed'] as const

export type AgentState = (typeof AGENT_STATES)[number]

/**
 * How much each kind of change increments an agent record's version (`RecordUpdate.step`). The
 * higher version wins a conflict. Do not change the values: stored versions were made with them,
 * and a removal that has no AGENT_REMOVAL_RECORD relies on them alone.
 *
 * - `state: 'removed'` outranks a limited number of updates (approvals and re-enrollments).
 * - Deletion (`clear`) outranks both. Otherwise a late removal of the old agent would overwrite a
 *   new agent with the same name.
 */
export const VERSION_INCREMENTS = { update: 1, remove: 30, clear: 1_000 } as const

/** The reasons why an agent may be waiting for approval. */
export const PENDING_CAUSES = ['new', 'reimaged', 'forgotten'] as const

/**
 * The details shown to an operator for an agent awaiting approval. They are stored here because a
 * pending agent has no tunnel to report them.
 */
export interface PendingApproval {
  readonly cause: (typeof PENDING_CAUSES)[number]
  readonly address: string
  readonly platform: string
  /**
   * A requested endpoint pattern that someone else was already serving when this agent asked to
   * enroll.
   */
  readonly contested?: string | undefined
}

/** An enrolled agent. Read it with `getAgentRecord`, which applies edits and removals. */
export interface AgentRecord {
  /**
   * The agent's 32-byte Ed25519 public key, in base64url. Replaced when the device is re-imaged.
   */
  readonly publicKey: string
  readonly state: AgentState
  /** The labels inherited from the join key. */
  readonly labels: Readonly<Record<string, string>>
  /** The endpoints that the agent may listen on: IDs, or prefixes ending in `*`. */
  readonly listen: readonly string[]
  /**
   * The endpoint patterns that the agent shares with its replicas. A shared pattern
   * applies only if it is also in `listen`.
   */
  readonly shared?: readonly string[] | undefined
  /** Details of the approval request while the agent is pending. Missing in 0.3.0's records. */
  readonly waiting?: PendingApproval | undefined
  readonly joinKeyId: string
  /**
   * The join key's `names`, which a later key must repeat to add replicas. Set only with `shared`,
   * and missing in records stored before 0.6.0.
   */
  readonly joinKeyNames?: string | undefined
  /** Distinguishes agents that have had the same name. Approval and re-imaging preserve it. */
  readonly enrolledAtMs: number
  /**
   * Identifies one instance of a tenant that was created at run time. If the tenant is deleted and
   * its ID is reused, the new tenant has a different incarnation and does not inherit the agent.
   */
  readonly tenantIncarnation?: string | undefined
}

/** Identifies an enrolled agent. */
export interface AgentName {
  /** The agent's tenant, or '' if it has none. */
  readonly tenantId: string
  readonly name: string
}

const parseShape = shapeValidator({
  publicKey: 'text',
  state: 'text',
  labels: 'object',
  listen: 'list',
  shared: 'list?',
  waiting: 'object?',
  joinKeyId: 'text',
  joinKeyNames: 'text?',
  enrolledAtMs: 'integer',
  tenantIncarnation: 'text?',
})

const parsePendingApproval = shapeValidator({
  cause: 'text',
  address: 'text',
  platform: 'text',
  contested: 'text?',
})

/** The records of enrolled agents, keyed by `agentKey`. */
export const AGENT_RECORD = defineRecordKind<AgentRecord>({
  name: 'agent',
  auditedFields: ['state', 'listen', 'shared', 'labels', 'joinKeyId'],
  parse: (value) => {
    const agent = parseShape(value)
    const isValid =
      agent !== undefined &&
      AGENT_STATES.some((state) => state === agent.state) &&
      (agent.waiting === undefined || parsePendingApproval(agent.waiting) !== undefined) &&
      areStrings([...agent.listen, ...(agent.shared ?? []), ...Object.values(agent.labels)])
    return isValid ? (agent as AgentRecord) : undefined
  },
  budget: 200_000,
  // The replaced key pair may be on a stolen device.
  isIrreversible: (backedUp, current) =>
    current !== undefined && current.publicKey !== backedUp?.publicKey,
  getTenantId,
})

/**
 * The labels and endpoint patterns that an operator assigned to an agent. `enrolledAtMs` identifies
 * the enrollment that they apply to.
 */
type AgentChange = Pick<AgentRecord, 'labels' | 'listen' | 'enrolledAtMs'>

const parseChange = shapeValidator({ labels: 'object', listen: 'list', enrolledAtMs: 'integer' })

/**
 * Operator edits to agents, keyed by `agentKey`. They are stored separately from the agent record
 * so that an edit can never overwrite a concurrent removal on another node.
 */
export const AGENT_CHANGE_RECORD = defineRecordKind<AgentChange>({
  name: 'agent-change',
  auditedFields: ['listen', 'labels'],
  getEffectiveValue: (records, key): AgentChange | undefined => {
    const agent = getAgentRecord(records, key)
    return agent && { labels: agent.labels, listen: agent.listen, enrolledAtMs: agent.enrolledAtMs }
  },
  parse: (value) => {
    const change = parseChange(value)
    const isValid = change && areStrings([...change.listen, ...Object.values(change.labels)])
    return isValid === true ? (change as AgentChange) : undefined
  },
  budget: AGENT_RECORD.budget,
  // A replacement device keeps its own edits.
  isIrreversible: (backedUp, current) =>
    current !== undefined && current.enrolledAtMs !== backedUp?.enrolledAtMs,
  getTenantId,
})

/**
 * Removals, keyed by `removalKey`. An agent is removed while this record exists, whatever its agent
 * record says. Approvals and re-enrollments never write it, so no number of them can undo a
 * removal. A later agent with the same name has another key and is unaffected.
 *
 * A record keyed by `rejectionKey` refuses one key pair, and leaves the agent enrolled.
 */
export const AGENT_REMOVAL_RECORD = defineRecordKind<object>({
  name: 'agent-removal',
  parse: shapeValidator({}),
  // Leaves room for removals that outlive their agent, such as one that raced with its deletion.
  budget: AGENT_RECORD.budget + 50_000,
  getTenantId,
})

export function removalKey(key: string, { enrolledAtMs }: AgentRecord): string {
  return `${key} ${enrolledAtMs}`
}

/** Identifies a re-imaged device's request. `candidate` is the agent with the new key pair. */
export function rejectionKey(key: string, candidate: AgentRecord): string {
  return `${removalKey(key, candidate)}:${candidate.publicKey}`
}

export function isRejected(records: RecordReader, key: string, candidate: AgentRecord): boolean {
  return records.get(AGENT_REMOVAL_RECORD, rejectionKey(key, candidate)) !== undefined
}

/**
 * An enrollment request that is awaiting approval. Its `agent` record takes effect only if an
 * operator approves it.
 */
export interface EnrollmentCandidate {
  readonly agent: AgentRecord
  /** The public key of the enrolled agent that currently has the requested name. */
  readonly replaces?: string | undefined
  /** The ID of the join key sent with the enrollment request, if any. */
  readonly presented?: string | undefined
}

const parseCandidate = shapeValidator({ agent: 'object', replaces: 'text?', presented: 'text?' })

/**
 * Enrollment requests awaiting approval, keyed by `agentKey`. They come from re-imaged devices and
 * from agents whose record the cluster has lost. Anyone can claim that their record was lost, so an
 * entry expires and reserves no name or endpoint. An entry does not count as a use of a join key
 * either.
 */
export const CANDIDATE_RECORD = defineRecordKind<EnrollmentCandidate>({
  name: 'agent-candidate',
  parse: (value) =>
    AGENT_RECORD.parse(parseCandidate(value)?.agent) ? (value as EnrollmentCandidate) : undefined,
  budget: 1_000,
  getTenantId,
})

/** Returns the enrolled agent for an `agentKey`, with its effective state, labels and patterns. */
export function getAgentRecord(records: RecordReader, key: string): AgentRecord | undefined {
  let agent = records.get(AGENT_RECORD, key)?.value
  if (agent === undefined) return undefined
  if (isRemoved(records, key, agent)) agent = { ...agent, state: 'removed' }
  const change = records.get(AGENT_CHANGE_RECORD, key)?.value
  // Ignore a change left over from an earlier agent with the same name.
  if (change?.enrolledAtMs !== agent.enrolledAtMs) return agent
  return { ...agent, labels: change.labels, listen: change.listen }
}

/** Returns handlers that report each `agentKey` for which `getAgentRecord` may have changed. */
export function watchAgentRecords(onChanged: (key: string) => void): readonly RecordHandler[] {
  return [
    recordHandler(AGENT_RECORD, onChanged),
    recordHandler(AGENT_CHANGE_RECORD, onChanged),
    recordHandler(AGENT_REMOVAL_RECORD, (id) => onChanged(id.slice(0, id.lastIndexOf(' ')))),
  ]
}

/** Whether an operator has removed the agent. Records stored before 0.5.0 have only `state`. */
export function isRemoved(records: RecordReader, key: string, agent: AgentRecord): boolean {
  if (agent.state === 'removed') return true
  return records.get(AGENT_REMOVAL_RECORD, removalKey(key, agent)) !== undefined
}

/**
 * Returns the pending enrollment request for an agent name. Returns undefined if an agent with that
 * name has been enrolled, removed or deleted since the request, or if the request was rejected.
 */
export function getCandidate(records: RecordReader, key: string): EnrollmentCandidate | undefined {
  const candidate = records.get(CANDIDATE_RECORD, key)?.value
  if (candidate === undefined) return undefined
  const agent = getAgentRecord(records, key)
  const isCurrent = candidate.replaces === agent?.publicKey && agent?.state !== 'removed'
  return isCurrent && !isRejected(records, key, candidate.agent) ? candidate : undefined
}

/** Returns the endpoint patterns that an agent shares with its replicas. */
export function getSharedPatterns({ listen, shared = [] }: AgentRecord): readonly string[] {
  return shared.filter((pattern) => listen.includes(pattern))
}

/**
 * Returns a key pair's fingerprint for display: the first 16 bytes of the public key's SHA-256
 * hash, in hex.
 */
export function getKeyFingerprint(publicKey: string): string {
  return createHash('sha256').update(publicKey, 'base64url').digest('hex').slice(0, 32)
}

export function areStrings(values: readonly unknown[]): values is readonly string[] {
  return values.every((value) => typeof value === 'string')
}

function getTenantId(key: string): string {
  return splitAgentKey(key).tenantId
}

/**
 * Returns an agent's record key: `pump-17`, or `acme/pump-17` within a tenant. Neither part may
 * contain a slash.
 */
export function agentKey({ tenantId, name }: AgentName): string {
  return tenantId === '' ? name : `${tenantId}/${name}`
}

export function splitAgentKey(key: string): AgentName {
  const slashIndex = key.indexOf('/')
  return { tenantId: key.slice(0, Math.max(0, slashIndex)), name: key.slice(slashIndex + 1) }
}

/**
 * Returns the enrolled agent whose token produced this grant, or undefined for any other kind of
 * token.
 */
export function getEnrolledAgent(grant: Grant | undefined): AgentName | undefined {
  if (grant?.agentPublicKey === undefined) return undefined
  return { tenantId: grant.tenantId ?? '', name: grant.subject ?? '' }
}
