import type { RecordStore } from '../../../state/records/record-store.ts'
import type { TenantDirectory } from '../../../base/tenants/tenant-directory.ts'
import { type AgentRecord, getSharedPatterns, splitAgentKey } from '../agent-record.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { AGENT_TOMBSTONE } from './join-key.ts'
import { type Replica, ReplicaGroups } from './replica-groups.ts'

/** An agent record together with its `agentKey`. */
export interface EnrolledAgent {
  readonly key: string
  readonly agent: AgentRecord
}

/**
 * Returns a unique ID for one enrollment. Re-enrolling under the same name yields a different ID.
 */
export function getEnrollmentId({ key, agent }: EnrolledAgent): string {
  return `${key} ${agent.enrolledAtMs} ${agent.publicKey}`
}

/** An in-memory index of the agent records by name, public key, endpoint and join key. */
export class AgentIndex {
  private readonly tenants: TenantDirectory
  private readonly agents = new Map<string, AgentRecord>()
  private readonly keysByPublicKey = new Map<string, string>()
  private readonly countsByJoinKey = new Map<string, number>()
  private readonly replicas: ReplicaGroups
  /**
   * The endpoint patterns of all agents, for overlap checks. Undefined in workers, which never
   * process enrollments.
   */
  private readonly claims: EndpointClaims | undefined

  constructor(tenants: TenantDirectory, records: Pick<RecordStore, 'get'>, isPrimary: boolean) {
    this.replicas = new ReplicaGroups(records)
    this.tenants = tenants
    this.claims = isPrimary ? new EndpointClaims() : undefined
  }

  get size(): number {
    return this.agents.size
  }

  get(key: string): AgentRecord | undefined {
    return this.agents.get(key)
  }

  findByPublicKey(publicKey: string): EnrolledAgent | undefined {
    const key = this.keysByPublicKey.get(publicKey)
    return key === undefined ? undefined : { key, agent: this.agents.get(key) as AgentRecord }
  }

  /** Whether an operator has removed the agent, or has recreated its tenant under the same ID. */
  isRevoked({ key, agent }: EnrolledAgent): boolean {
    const { tenantId } = splitAgentKey(key)
    return agent.state === 'removed' || this.tenants.isReplaced(tenantId, agent.tenantIncarnation)
  }

  /** Adds or replaces an agent, or deletes it if `agent` is undefined. */
  set(key: string, agent: AgentRecord | undefined): void {
    const previousRecord = this.agents.get(key)
    if (previousRecord !== undefined) {
      this.agents.delete(key)
      const { publicKey } = previousRecord
      if (this.keysByPublicKey.get(publicKey) === key) this.keysByPublicKey.delete(publicKey)
      this.updateCounts({ key, agent: previousRecord }, -1)
    }
    if (agent === undefined) return
    this.agents.set(key, agent)
    this.keysByPublicKey.set(agent.publicKey, key)
    this.updateCounts({ key, agent }, 1)
  }

  /**
   * Returns the first endpoint pattern of a new or changed agent that overlaps another agent's
   * pattern.
   */
  findEndpointOverlap(enrolledAgent: EnrolledAgent): string | undefined {
    const { key } = enrolledAgent
    const previousRecord = this.agents.get(key)
    if (previousRecord !== undefined) this.updateCounts({ key, agent: previousRecord }, -1)
    const overlap = this.getUnsharedPatterns(enrolledAgent).find((pattern) =>
      this.claims?.overlaps(this.toClaim(key, pattern)),
    )
    if (previousRecord !== undefined) this.updateCounts({ key, agent: previousRecord }, 1)
    return overlap
  }

  /** Returns the agents that share an endpoint pattern, in the namespace of the agent `key`. */
  listReplicas(key: string, pattern: string): readonly Replica[] {
    return this.replicas.list(this.toClaim(key, pattern))
  }

  /** Returns an agent's endpoint patterns, except those whose existing replicas it may join. */
  getUnsharedPatterns({ key, agent }: EnrolledAgent): readonly string[] {
    const { listen: listenPatterns, shared: sharedPatterns = [] } = agent
    return listenPatterns.filter(
      (pattern) =>
        !sharedPatterns.includes(pattern) ||
        !this.replicas.admits(this.toClaim(key, pattern), key, agent),
    )
  }

  /**
   * Returns a function that counts how often a join key has been used. The count is derived, not
   * stored: it is the number of current and deleted agents that enrolled with the key.
   * The function sees later changes to this index, but uses a snapshot of the deleted agents'
   * tombstones.
   */
  createUseCounter(records: Pick<RecordStore, 'list'>): (joinKeyId: string) => number {
    const clearedCounts = new Map<string, number>()
    for (const { key: id, value } of records.list(AGENT_TOMBSTONE)) {
      const key = id.slice(0, id.indexOf(' '))
      const agent = this.agents.get(key)
      // The tombstone is written before the agent record is deleted, so both may exist. Avoid
      // counting the agent twice.
      if (agent !== undefined && getEnrollmentId({ key, agent }) === id) continue
      clearedCounts.set(value.joinKeyId, (clearedCounts.get(value.joinKeyId) ?? 0) + 1)
    }
    return (id) => (this.countsByJoinKey.get(id) ?? 0) + (clearedCounts.get(id) ?? 0)
  }

  /**
   * Prefixes an endpoint pattern with its tenant's namespace. The result is lowercase, because host
   * names are case-insensitive.
   */
  toClaim(key: string, pattern: string): string {
    return formatClaim(this.tenants.getNamespace(splitAgentKey(key).tenantId), pattern)
  }

  private updateCounts({ key, agent }: EnrolledAgent, delta: 1 | -1): void {
    const operation = delta === 1 ? 'add' : 'delete'
    adjustCount(this.countsByJoinKey, agent.joinKeyId, delta)
    for (const pattern of getSharedPatterns(agent))
      this.replicas[operation](this.toClaim(key, pattern), key, agent)
    for (const pattern of agent.listen) this.claims?.[operation](this.toClaim(key, pattern))
  }
}

export function formatClaim(namespace: string, pattern: string): string {
  return `${namespace}/${pattern.toLowerCase()}`
}

function adjustCount(counts: Map<string, number>, key: string, delta: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + delta
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
