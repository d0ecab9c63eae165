import type { RecordStore } from '../../../records/record-store.ts'
import type { TenantDirectory } from '../../../tenants/tenant-directory.ts'
import { type AgentRecord, splitAgentKey } from '../agent-record.ts'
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

  /** The first `listen` pattern of a new agent that overlaps a pattern of an enrolled agent. */
  overlapOf({ key, agent }: Enrolled): string | undefined {
    return agent.listen.find((pattern) => this.claims?.overlaps(this.claimOf(key, pattern)))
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

  private count({ key, agent: { joinKeyId, listen } }: Enrolled, sign: 1 | -1): void {
    const count = (this.countsByJoinKey.get(joinKeyId) ?? 0) + sign
    if (count === 0) this.countsByJoinKey.delete(joinKeyId)
    else this.countsByJoinKey.set(joinKeyId, count)
    for (const pattern of listen) {
      this.claims?.[sign === 1 ? 'add' : 'delete'](this.claimOf(key, pattern))
    }
  }

  /** A pattern with its tenant's namespace. It is in lower case, because host names ignore case. */
  private claimOf(key: string, pattern: string): string {
    return `${this.tenants.namespaceOf(splitAgentKey(key).tenantId)}/${pattern.toLowerCase()}`
  }
}
