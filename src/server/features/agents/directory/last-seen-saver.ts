import type { Replacement } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { LAST_SEEN, type LastSeen, takeFitting, splitListedId } from './last-seen.ts'

/** The limits of one write. The bytes stay far below the limit of a call between nodes. */
const BATCH = 500
const BATCH_BYTES = 1024 * 1024

/** An agent is saved once it has been offline for this long, so a reconnect costs no write. */
const GONE_MS = 60_000

/**
 * An online agent is saved again every ten minutes. With more than 3,000 agents the interval grows,
 * so that the cluster saves five a second on average.
 */
const REFRESH_MS = 600_000
const REFRESH_EACH_MS = 200

type Change = readonly [key: string, Replacement<LastSeen>]

/**
 * Writes the LAST_SEEN records of enrolled agents, so that the list survives a stop of all nodes.
 * After a crash of all nodes, the time of an agent that was online is that of its last refresh.
 */
export class LastSeenSaver {
  /** The keys of LAST_SEEN records whose agents were cleared. The next save deletes them. */
  readonly orphans = new Set<string>()
  private readonly agents: AgentTable
  private readonly records: Pick<RecordStore, 'putAll'>

  constructor(agents: AgentTable, records: Pick<RecordStore, 'putAll'>) {
    this.agents = agents
    this.records = records
  }

  /**
   * Writes one batch, beginning with the agents whose records are oldest, and resolves with whether
   * more are due. It skips agents that went offline less than `goneMs` ago. Rejects like
   * `RecordStore.putAll`.
   */
  async save(nowMs: number, goneMs = GONE_MS): Promise<boolean> {
    const refreshMs = Math.max(REFRESH_MS, this.agents.size * REFRESH_EACH_MS)
    const isDue = ({ record, present, past, savedAtMs }: AgentRow): boolean => {
      if (record === undefined) return false
      if (present.length > 0) return savedAtMs < Math.max(nowMs - refreshMs, record.enrolledAtMs)
      return past !== undefined && past.atMs > savedAtMs && nowMs - past.atMs >= goneMs
    }
    let due: AgentRow[] = []
    let dueCount = this.orphans.size
    for await (const slice of this.agents.slices()) {
      const more = slice.filter(isDue)
      dueCount += more.length
      due = [...due, ...more].sort((a, b) => a.savedAtMs - b.savedAtMs).slice(0, BATCH)
    }
    const deletions = Array.from(this.orphans, (key): Change => [key, {}])
    // Deletions get a batch of their own. When the kind's budget is full, a batch with a new record
    // is refused as a whole, and the deletions that would make room would be refused with it.
    const changes = deletions.length > 0 ? deletions : due.flatMap((row) => changeOf(row, nowMs))
    const batch = takeFitting(changes.slice(0, BATCH), BATCH_BYTES)
    if (batch.length > 0) await this.records.putAll(LAST_SEEN, batch)
    return batch.length < dueCount
  }
}

function changeOf({ id, present, lastSeen }: AgentRow, nowMs: number): Change[] {
  if (lastSeen === undefined) return []
  const value = present.length > 0 ? { ...lastSeen, atMs: nowMs } : lastSeen
  return [[agentKey(splitListedId(id)), { value }]]
}
