import type { RecordStore } from '../../../records/record-store.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import { type AgentRecord, sharedOf, splitAgentKey } from '../agent-record.ts'
import { EndpointClaims } from './endpoint-claims.ts'
import { CLEARED } from './join-key.ts'

/** An agent with its `agentKey`. */
export interface Enrolled {
  readonly key: string
  readonly agent: AgentRecord
}

/** Identifies one enrollment. An agent that enrolls again under the same name gets another id. */
export function enrollmentId({ key, agent }: Enrolled): string {
  return `${key} ${agent.enrolledAtMs} ${agent.publicKey}`
}

/** The AGENT records in memory, indexed by name, public key, endpoint and join key. */
export class Roster {
  private readonly tenants: TenantDirectory
  private readonly agents = new Map<string, AgentRecord>()
  private readonly keysByPublicKey = new Map<string, string>()
  private readonly countsByJoinKey = new Map<string, number>()
  /** How many agents hold each shared pattern, by `shareOf`. */
  private readonly shares = new Map<string, number>()
  /** Undefined in a worker, which decides no enrollment. */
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

  /**
   * Whether an operator has removed the agent, or has replaced its tenant by one of the same id.
   */
  isRevoked({ key, agent }: Enrolled): boolean {
    const { tenantId } = splitAgentKey(key)
    return agent.state === 'removed' || this.tenants.isReplaced(tenantId, agent.tenantIncarnation)
  }

  /** Adds or replaces an agent; undefined deletes it. */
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

  /** The first pattern of a new or changed agent that overlaps a pattern of another agent. */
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

  /** The patterns of an agent, without those that agents of its join key share already. */
  unsharedOf(enrolled: Enrolled): readonly string[] {
    const { listen, shared = [] } = enrolled.agent
    return listen.filter(
      (pattern) => !shared.includes(pattern) || !this.shares.has(this.shareOf(enrolled, pattern)),
    )
  }

  /**
   * Returns a function that tells how often a join key was used. No counter is stored: the uses are
   * the agents that name the key, plus the CLEARED records that do. The function follows later
   * changes of the roster, but not of the CLEARED records.
   */
  usesOfJoinKeys(records: Pick<RecordStore, 'list'>): (joinKeyId: string) => number {
    const cleared = new Map<string, number>()
    for (const { key: id, value } of records.list(CLEARED)) {
      const key = id.slice(0, id.indexOf(' '))
      const agent = this.agents.get(key)
      // The CLEARED record is written before the AGENT record is deleted. Count such an agent once.
      if (agent !== undefined && enrollmentId({ key, agent }) === id) continue
      cleared.set(value.joinKeyId, (cleared.get(value.joinKeyId) ?? 0) + 1)
    }
    return (id) => (this.countsByJoinKey.get(id) ?? 0) + (cleared.get(id) ?? 0)
  }

  /** A pattern with its tenant's namespace. It is in lower case, because host names ignore case. */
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
