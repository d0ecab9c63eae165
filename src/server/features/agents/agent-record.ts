import type { Grant } from '../../../auth/grant.ts'
import { shaped } from '../../../std/shape.ts'
import { defineRecordKind } from '../../records/record-kind.ts'

/**
 *     enrolls ──▶ pending ──approve──▶ approved ──remove──▶ removed ──clear──▶ (no record)
 *        └──── a join key that needs no approval ──▲
 */
export const AGENT_STATES = ['pending', 'approved', 'removed'] as const

export type AgentState = (typeof AGENT_STATES)[number]

/** An agent that has enrolled. Only its state changes. */
export interface AgentRecord {
  /** Ed25519: the 32 bytes in base64url. */
  readonly publicKey: string
  readonly state: AgentState
  /** Those of its join key. */
  readonly labels: Readonly<Record<string, string>>
  /** The endpoints that it may listen on: ids, or beginnings of them that end in `*`. */
  readonly listen: readonly string[]
  readonly joinKeyId: string
  readonly enrolledAtMs: number
  /** Of a tenant that was made at run time: a later tenant with its id does not get the agent. */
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

/** Enrolled agents, under `agentKey`. Each feature that follows them has its own handler. */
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

/** `pump-17`, or `acme/pump-17` in a tenant. Neither part has a slash. */
export function agentKey({ tenantId, name }: AgentName): string {
  return tenantId === '' ? name : `${tenantId}/${name}`
}

export function splitAgentKey(key: string): AgentName {
  const at = key.indexOf('/')
  return { tenantId: key.slice(0, Math.max(0, at)), name: key.slice(at + 1) }
}

/** The enrolled agent that has this token; undefined for every other token. */
export function enrolledAgentOf(grant: Grant | undefined): AgentName | undefined {
  if (grant?.agentPublicKey === undefined) return undefined
  return { tenantId: grant.tenantId ?? '', name: grant.subject ?? '' }
}
