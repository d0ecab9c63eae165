import type { Replacement } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { LAST_SEEN, type LastSeen, takeFitting, splitListedId } from './last-seen.ts'

/** The limits for one write. The byte limit is far below the RPC size limit. */
const BATCH = 500
const BATCH_BYTES = 1024 * 1024

/** An offline agent is saved only after this delay, so that a quick reconnect causes no write. */
const GONE_MS = 60_000

/**
 * An online agent's record is refreshed every ten minutes. Above 3,000 agents the interval grows,
 * so that the cluster averages five saves per second.
 */
const REFRESH_MS = 600_000
const REFRESH_EACH_MS = 200

type Change = readonly [key: string, Replacement<LastSeen>]

/**
 * Writes the LAST_SEEN records of enrolled agents, so that the agent list survives a restart of all
 * nodes. If all nodes crash, an agent that was online shows the time of its last refresh.
 */
export class LastSeenSaver {
  /** The keys of LAST_SEEN records whose agents have been cleared. The next save deletes them. */
  readonly orphans = new Set<string>()
  private readonly agents: AgentTable
  private readonly records: Pick<RecordStore, 'putAll'>

  constructor(agents: AgentTable, records: Pick<RecordStore, 'putAll'>) {
    this.agents = agents
    this.records = records
  }

  /**
   * Writes one batch, oldest records first, and returns whether more are due. Skips agents that
   * went offline less than `goneMs` ago. Rejects if `RecordStore.putAll` does.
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
    // Deletions go in a separate batch. When the record kind is at its limit, a batch that contains
    // a new record is rejected as a whole, including the deletions that would have made room.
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
