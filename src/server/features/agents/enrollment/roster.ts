import type { RecordStore } from '../../../records/record-store.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import { type AgentRecord, sharedOf, splitAgentKey } from '../agent-record.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { CLEARED } from './join-key.ts'

/** An agent record together with its `agentKey`. */
export interface Enrolled {
  readonly key: string
  readonly agent: AgentRecord
}

/**
 * Returns a unique ID for one enrollment. Re-enrolling under the same name yields a different ID.
 */
export function enrollmentId({ key, agent }: Enrolled): string {
  return `${key} ${agent.enrolledAtMs} ${agent.publicKey}`
}

/** An in-memory index of the AGENT records by name, public key, endpoint and join key. */
export class Roster {
  private readonly tenants: TenantDirectory
  private readonly agents = new Map<string, AgentRecord>()
  private readonly keysByPublicKey = new Map<string, string>()
  private readonly countsByJoinKey = new Map<string, number>()
  /** The number of agents that hold each shared pattern, keyed by `toSharedKey`. */
  private readonly shares = new Map<string, number>()
  /** Undefined in workers, which never decide enrollments. */
  private readonly claims: EndpointClaims | undefined

  constructor(tenants: TenantDirectory, isPrimary: boolean) {
    this.tenants = tenants
    this.claims = isPrimary ? new EndpointClaims() : undefined
  }

  get size(): number {
    return this.agents.size
  }

  get(key: string): AgentRecord | undefined {
    return this.agents.get(key)
  }

  withPublicKey(publicKey: string): Enrolled | undefined {
    const key = this.keysByPublicKey.get(publicKey)
    return key === undefined ? undefined : { key, agent: this.agents.get(key) as AgentRecord }
  }

  /** Whether an operator has removed the agent, or has recreated its tenant under the same ID. */
  isRevoked({ key, agent }: Enrolled): boolean {
    const { tenantId } = splitAgentKey(key)
    return agent.state === 'removed' || this.tenants.isReplaced(tenantId, agent.tenantIncarnation)
  }

  /** Adds or replaces an agent, or deletes it if `agent` is undefined. */
  set(key: string, agent: AgentRecord | undefined): void {
    const before = this.agents.get(key)
    if (before !== undefined) {
      this.agents.delete(key)
      const { publicKey } = before
      if (this.keysByPublicKey.get(publicKey) === key) this.keysByPublicKey.delete(publicKey)
      this.count({ key, agent: before }, -1)
    }
    if (agent === undefined) return
    this.agents.set(key, agent)
    this.keysByPublicKey.set(agent.publicKey, key)
    this.count({ key, agent }, 1)
  }

  /** Returns the first pattern of a new or changed agent that overlaps another agent's pattern. */
  overlapOf(enrolled: Enrolled): string | undefined {
    const { key } = enrolled
    const before = this.agents.get(key)
    if (before !== undefined) this.count({ key, agent: before }, -1)
    const overlap = this.unsharedOf(enrolled).find((pattern) =>
      this.claims?.overlaps(this.claimOf(key, pattern)),
    )
    if (before !== undefined) this.count({ key, agent: before }, 1)
    return overlap
  }

  /** Returns an agent's patterns, except those already shared among agents of its join key. */
  unsharedOf(enrolled: Enrolled): readonly string[] {
    const { listen, shared = [] } = enrolled.agent
    return listen.filter(
      (pattern) => !shared.includes(pattern) || !this.shares.has(this.shareOf(enrolled, pattern)),
    )
  }

  /**
   * Returns a function that counts a join key's uses. No counter is stored: the count is the number
   * of agents plus CLEARED records that refer to the key. The function reflects later changes to
   * this index, but not to the CLEARED records.
   */
  usesOfJoinKeys(records: Pick<RecordStore, 'list'>): (joinKeyId: string) => number {
    const cleared = new Map<string, number>()
    for (const { key: id, value } of records.list(CLEARED)) {
      const key = id.slice(0, id.indexOf(' '))
      const agent = this.agents.get(key)
      // The CLEARED record is written before the AGENT record is deleted. Avoid counting the agent
      // twice.
      if (agent !== undefined && enrollmentId({ key, agent }) === id) continue
      cleared.set(value.joinKeyId, (cleared.get(value.joinKeyId) ?? 0) + 1)
    }
    return (id) => (this.countsByJoinKey.get(id) ?? 0) + (cleared.get(id) ?? 0)
  }

  /**
   * Qualifies a pattern with its tenant's namespace. Lowercased, because host names are
   * case-insensitive.
   */
  claimOf(key: string, pattern: string): string {
    return claimText(this.tenants.namespaceOf(splitAgentKey(key).tenantId), pattern)
  }

  private count(enrolled: Enrolled, sign: 1 | -1): void {
    const { key, agent } = enrolled
    addTo(this.countsByJoinKey, agent.joinKeyId, sign)
    for (const pattern of sharedOf(agent)) addTo(this.shares, this.shareOf(enrolled, pattern), sign)
    for (const pattern of agent.listen) {
      this.claims?.[sign === 1 ? 'add' : 'delete'](this.claimOf(key, pattern))
    }
  }

  private shareOf({ key, agent }: Enrolled, pattern: string): string {
    return `${agent.joinKeyId} ${this.claimOf(key, pattern)}`
  }
}

export function claimText(namespace: string, pattern: string): string {
  return `${namespace}/${pattern.toLowerCase()}`
}

function addTo(counts: Map<string, number>, key: string, sign: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + sign
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}
