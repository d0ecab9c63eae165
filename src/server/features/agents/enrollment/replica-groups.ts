import { matchesEndpointPattern } from '#io/auth/tokens/grant.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'
import { type AgentRecord, splitAgentKey } from '../agent-record.ts'
import { JOIN_KEY } from './join-key.ts'

/** An agent that has or requests a shared endpoint. */
export interface Replica {
  readonly tenantId: string
  readonly name: string
  /** The `names` of its join key. Unknown if its record lacks them and the key is gone. */
  readonly names: string | undefined
}

/**
 * Tracks the agents that have each shared endpoint, and decides who may join them: agents of the
 * same join key, or of another key with the same tenant and names.
 */
export class ReplicaGroups {
  private readonly records: Pick<RecordStore, 'get'>
  /** The agents by endpoint claim, then by join key ID, then by `agentKey`. No map is empty. */
  private readonly groups = new Map<string, Map<string, Map<string, AgentRecord>>>()

  constructor(records: Pick<RecordStore, 'get'>) {
    this.records = records
  }

  add(claim: string, key: string, agent: AgentRecord): void {
    const group = this.groups.get(claim) ?? new Map<string, Map<string, AgentRecord>>()
    const agents = group.get(agent.joinKeyId) ?? new Map<string, AgentRecord>()
    this.groups.set(claim, group.set(agent.joinKeyId, agents.set(key, agent)))
  }

  delete(claim: string, key: string, { joinKeyId }: AgentRecord): void {
    const group = this.groups.get(claim)
    const agents = group?.get(joinKeyId)
    agents?.delete(key)
    if (agents?.size === 0) group?.delete(joinKeyId)
    if (group?.size === 0) this.groups.delete(claim)
  }

  /** Whether the endpoint has replicas, and the agent may be one of them. */
  admits(claim: string, key: string, agent: AgentRecord): boolean {
    const group = this.groups.get(claim)
    if (group === undefined) return false
    if (group.has(agent.joinKeyId)) return true
    const candidate = this.toReplica(key, agent)
    return this.list(claim).every((replica) => areRelated(candidate, replica))
  }

  list(claim: string): readonly Replica[] {
    return [...(this.groups.get(claim)?.values() ?? [])].flatMap((agents) =>
      Array.from(agents, ([key, agent]) => this.toReplica(key, agent)),
    )
  }

  private toReplica(key: string, { joinKeyNames, joinKeyId }: AgentRecord): Replica {
    const names = joinKeyNames ?? this.records.get(JOIN_KEY, joinKeyId)?.value.names
    return { ...splitAgentKey(key), names }
  }
}

/** If one agent's join key is unknown, the other agent's key must permit its name instead. */
function areRelated(a: Replica, b: Replica): boolean {
  if (a.tenantId !== b.tenantId) return false
  if (a.names === undefined) return b.names !== undefined && matchesEndpointPattern(b.names, a.name)
  return b.names === undefined ? matchesEndpointPattern(a.names, b.name) : a.names === b.names
}
