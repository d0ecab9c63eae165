import type { Grant } from '../../../auth/grant.ts'
import { shaped } from '../../../std/shape.ts'
import { defineRecordKind } from '../../records/record-kind.ts'

/**
 * The states of an enrolled agent. Clearing deletes the record, in any state.
 *
 *     enrolls ──▶ pending ──approve──▶ approved ──remove──▶ removed ──clear──▶ (no record)
 *        └──── a join key that needs no approval ──▲
 */
const AGENT_STATES = ['pending', 'approved', 'removed'] as const

export type AgentState = (typeof AGENT_STATES)[number]

/** An agent that has enrolled. After the enrollment, only `state` changes. */
export interface AgentRecord {
  /** The 32 bytes of its Ed25519 key, in base64url. */
  readonly publicKey: string
  readonly state: AgentState
  /** The labels of its join key. */
  readonly labels: Readonly<Record<string, string>>
  /** The endpoints that it may listen on: ids, or prefixes that end in `*`. */
  readonly listen: readonly string[]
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
  joinKeyId: 'text',
  enrolledAtMs: 'integer',
  tenantIncarnation: 'text?',
})

/** The records of enrolled agents, by `agentKey`. Enrollment and the list of agents follow them. */
export const AGENT = defineRecordKind<AgentRecord>({
  name: 'agent',
  parse: (value) => {
    const agent = parseShape(value)
    const isValid =
      agent !== undefined &&
      AGENT_STATES.some((state) => state === agent.state) &&
      [...agent.listen, ...Object.values(agent.labels)].every((text) => typeof text === 'string')
    return isValid ? (agent as AgentRecord) : undefined
  },
  budget: 200_000,
})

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
