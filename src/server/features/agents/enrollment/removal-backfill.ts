import type { RecordStore } from '../../../state/records/record-store.ts'
import { AGENT_RECORD, type AgentRecord, isRemoved } from '../agent-record.ts'
import { markRemoved } from './agent-removal.ts'

export const BACKFILL_INTERVAL_MS = 1_000

/**
 * Sets `state: 'removed'` again in agent records where a concurrent write has overwritten it. Nodes
 * before 0.5.0 ignore removal records, so they depend on this, in a mixed cluster and after a
 * rollback. Every node backfills, and a compare-and-set drops the duplicate writes.
 */
export class RemovalBackfill {
  private readonly records: RecordStore
  private readonly pendingKeys = new Set<string>()
  private isRunning = false

  constructor(records: RecordStore) {
    this.records = records
  }

  onAgentChanged(key: string): void {
    const agent = this.records.get(AGENT_RECORD, key)?.value
    if (agent && this.needsMark(key, agent)) this.pendingKeys.add(key)
    else this.pendingKeys.delete(key)
  }

  /** Call this every `BACKFILL_INTERVAL_MS`. Never rejects. */
  async run(): Promise<void> {
    if (this.isRunning) return
    this.isRunning = true
    for (const key of Array.from(this.pendingKeys)) {
      const replace = (agent: AgentRecord | undefined) =>
        agent && this.needsMark(key, agent) ? markRemoved(agent) : undefined
      // After a failure the key stays pending. The store reports disk and database problems.
      await this.records.compareAndSet(AGENT_RECORD, key, replace, 'best-effort').catch(() => {})
    }
    this.isRunning = false
  }

  private needsMark(key: string, agent: AgentRecord): boolean {
    return agent.state !== 'removed' && isRemoved(this.records, key, agent)
  }
}
