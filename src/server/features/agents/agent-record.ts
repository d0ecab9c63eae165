import { createHash } from 'node:crypto'
import type { Grant } from '../../../auth/grant.ts'
import { shaped } from '../../../std/shape.ts'
import { defineRecordKind } from '../../records/record-kind.ts'
import type { RecordStore } from '../../records/record-store.ts'

/**
 * The states of an enrolled agent. Clearing deletes the record, in any state.
 *
 *     enrolls ──▶ pending ──approve──▶ approved ──remove──▶ removed ──clear──▶ (no record)
 *        └──── a join key that needs no approval ──▲
 */
const AGENT_STATES = ['pending', 'approved', 'removed'] as const

export type AgentState = (typeof AGENT_STATES)[number]

/**
 * How far each change raises the version of an AGENT record (`Replacement.step`). Two sides of a
 * partition may change the same enrollment, and their clocks must not decide the outcome. A removal
 * wins against an approval, and against a device that is re-imaged up to 28 times. Clearing wins
 * against a removal, or a late removal of the old agent would overwrite the one that has enrolled
 * under its name since.
 */
export const STEPS = { approve: 1, reenroll: 1, remove: 30, clear: 1_000 } as const

/** Why an agent waits for approval. */
export const WAITING_CAUSES = ['new', 'reimaged', 'forgotten'] as const

/** What an operator is shown of an agent that waits. It has no tunnel that could tell. */
export interface Waiting {
  readonly cause: (typeof WAITING_CAUSES)[number]
  readonly address: string
  readonly platform: string
  /** One of its patterns that covered an endpoint of another identity when it asked. */
  readonly contested?: string | undefined
}

/** An agent that has enrolled. Read it with `agentOf`, which applies an operator's changes. */
export interface AgentRecord {
  /** The 32 bytes of its Ed25519 key, in base64url. A re-imaged device replaces it. */
  readonly publicKey: string
  readonly state: AgentState
  /** The labels of its join key. */
  readonly labels: Readonly<Record<string, string>>
  /** The endpoints that it may listen on: ids, or prefixes that end in `*`. */
  readonly listen: readonly string[]
  /** The patterns that all agents of its join key may have. They count only if in `listen`. */
  readonly shared?: readonly string[] | undefined
  /** Set while it is pending, except by nodes of 0.3.0. */
  readonly waiting?: Waiting | undefined
  readonly joinKeyId: string
  readonly enrolledAtMs: number
  /**
   * Set if the tenant was created at run time. If that tenant is deleted and another one gets its
   * id, the incarnations differ, and the agent does not pass to the new tenant.
   */
  readonly tenantIncarnation?: string | undefined
}

/** Identifies an enrolled agent. */
export interface AgentName {
  /** '' outside of tenants. */
  readonly tenantId: string
  readonly name: string
}

const parseShape = shaped({
  publicKey: 'text',
  state: 'text',
  labels: 'object',
  listen: 'list',
  shared: 'list?',
  waiting: 'object?',
  joinKeyId: 'text',
  enrolledAtMs: 'integer',
  tenantIncarnation: 'text?',
})

const parseWaiting = shaped({
  cause: 'text',
  address: 'text',
  platform: 'text',
  contested: 'text?',
})

/** The records of enrolled agents, by `agentKey`. Enrollment and the list of agents follow them. */
export const AGENT = defineRecordKind<AgentRecord>({
  name: 'agent',
  parse: (value) => {
    const agent = parseShape(value)
    const isValid =
      agent !== undefined &&
      AGENT_STATES.some((state) => state === agent.state) &&
      (agent.waiting === undefined || parseWaiting(agent.waiting) !== undefined) &&
      areTexts([...agent.listen, ...(agent.shared ?? []), ...Object.values(agent.labels)])
    return isValid ? (agent as AgentRecord) : undefined
  },
  budget: 200_000,
  tenantOf,
})

/** The labels and patterns that an operator gave to the agent that enrolled at this time. */
type AgentChange = Pick<AgentRecord, 'labels' | 'listen' | 'enrolledAtMs'>

const parseChange = shaped({ labels: 'object', listen: 'list', enrolledAtMs: 'integer' })

/**
 * The changes of agents, by `agentKey`. They are records of their own, so that no number of them
 * can overwrite a removal that another node writes to the AGENT record at the same time.
 */
export const AGENT_CHANGE = defineRecordKind<AgentChange>({
  name: 'agent-change',
  parse: (value) => {
    const change = parseChange(value)
    const isValid = change && areTexts([...change.listen, ...Object.values(change.labels)])
    return isValid === true ? (change as AgentChange) : undefined
  },
  budget: AGENT.budget,
  tenantOf,
})

/** A key pair that asks for a name. It becomes `agent` only if an operator approves. */
export interface Candidate {
  readonly agent: AgentRecord
  /** The public key of the enrolled agent whose name it asks for. */
  readonly replaces?: string | undefined
  /** The id of the join key that it presented, if any. */
  readonly presented?: string | undefined
}

const parseCandidate = shaped({ agent: 'object', replaces: 'text?', presented: 'text?' })

/**
 * The waiting list of re-imaged and forgotten agents, by `agentKey`. Anybody can claim to be
 * forgotten. So an entry holds no name, endpoint or use of a join key, and it expires.
 */
export const CANDIDATE = defineRecordKind<Candidate>({
  name: 'agent-candidate',
  parse: (value) => (AGENT.parse(parseCandidate(value)?.agent) ? (value as Candidate) : undefined),
  budget: 1_000,
  tenantOf,
})

type Records = Pick<RecordStore, 'get'>

/** The enrolled agent with this `agentKey`, with its current labels and patterns. */
export function agentOf(records: Records, key: string): AgentRecord | undefined {
  const agent = records.get(AGENT, key)?.value
  const change = records.get(AGENT_CHANGE, key)?.value
  // A change may have outlived an earlier agent of this name.
  if (agent === undefined || change?.enrolledAtMs !== agent.enrolledAtMs) return agent
  return { ...agent, labels: change.labels, listen: change.listen }
}

/** The candidate for a name, unless the name was enrolled, removed or cleared after it asked. */
export function candidateOf(records: Records, key: string): Candidate | undefined {
  const candidate = records.get(CANDIDATE, key)?.value
  if (candidate === undefined) return undefined
  const agent = records.get(AGENT, key)?.value
  const isCurrent = candidate.replaces === agent?.publicKey && agent?.state !== 'removed'
  return isCurrent ? candidate : undefined
}

/** The patterns that an agent has in common with the other agents of its join key. */
export function sharedOf({ listen, shared = [] }: AgentRecord): readonly string[] {
  return shared.filter((pattern) => listen.includes(pattern))
}

/** Names a key pair to people: the first 16 bytes of the SHA-256 of its public key, in hex. */
export function keyFingerprint(publicKey: string): string {
  return createHash('sha256').update(publicKey, 'base64url').digest('hex').slice(0, 32)
}

export function areTexts(values: readonly unknown[]): values is readonly string[] {
  return values.every((value) => typeof value === 'string')
}

function tenantOf(key: string): string {
  return splitAgentKey(key).tenantId
}

/** The key of an agent's record: `pump-17`, or `acme/pump-17` in a tenant. No part has a slash. */
export function agentKey({ tenantId, name }: AgentName): string {
  return tenantId === '' ? name : `${tenantId}/${name}`
}

export function splitAgentKey(key: string): AgentName {
  const at = key.indexOf('/')
  return { tenantId: key.slice(0, Math.max(0, at)), name: key.slice(at + 1) }
}

/** The enrolled agent whose token gave this grant; undefined for any other kind of token. */
export function enrolledAgentOf(grant: Grant | undefined): AgentName | undefined {
  if (grant?.agentPublicKey === undefined) return undefined
  return { tenantId: grant.tenantId ?? '', name: grant.subject ?? '' }
}
