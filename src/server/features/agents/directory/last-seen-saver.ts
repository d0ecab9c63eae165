import type { RecordUpdate } from '../../../state/records/record-kind.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { LAST_SEEN, type LastSeen, takeUpToByteLimit, splitAgentDirectoryId } from './last-seen.ts'

/**
 * The maximum number of records and bytes per write. The byte limit is far below the RPC size
 * limit.
 */
const BATCH_SIZE = 500
const BATCH_BYTES = 1024 * 1024

/**
 * How long an agent must be offline before its last-seen time is saved, so that a quick reconnect
 * causes no write.
 */
const OFFLINE_DELAY_MS = 60_000

/**
 * An online agent's record is refreshed every ten minutes. Above 3,000 agents the interval grows,
 * so that the cluster averages five saves per second.
 */
const REFRESH_INTERVAL_MS = 600_000
const REFRESH_PER_AGENT_MS = 200

type RecordChange = readonly [key: string, RecordUpdate<LastSeen>]

/**
 * Writes the LAST_SEEN records of enrolled agents, so that the agent list survives a restart of all
 * nodes. If all nodes crash, an agent that was online shows the time of its last refresh.
 */
export class LastSeenSaver {
  /**
   * The keys of LAST_SEEN records whose agents have been deleted. The next save removes these
   * records.
   */
  readonly orphanedKeys = new Set<string>()
  private readonly agents: AgentTable
  private readonly records: Pick<RecordStore, 'putAll'>

  constructor(agents: AgentTable, records: Pick<RecordStore, 'putAll'>) {
    this.agents = agents
    this.records = records
  }

  /**
   * Writes one batch of records, least recently saved first, and returns whether more are due.
   * Skips agents that went offline less than `offlineDelayMs` ago. Rejects if the write fails.
   */
  async save(nowMs: number, offlineDelayMs = OFFLINE_DELAY_MS): Promise<boolean> {
    const refreshMs = Math.max(REFRESH_INTERVAL_MS, this.agents.size * REFRESH_PER_AGENT_MS)
    const isDue = ({ record, presences, lastKnown, savedAtMs }: AgentRow): boolean => {
      if (record === undefined) return false
      if (presences.length > 0) return savedAtMs < Math.max(nowMs - refreshMs, record.enrolledAtMs)
      return (
        lastKnown !== undefined &&
        lastKnown.atMs > savedAtMs &&
        nowMs - lastKnown.atMs >= offlineDelayMs
      )
    }
    let dueRows: AgentRow[] = []
    let dueCount = this.orphanedKeys.size
    for await (const rows of this.agents.scanBatches()) {
      const dueInBatch = rows.filter(isDue)
      dueCount += dueInBatch.length
      dueRows = [...dueRows, ...dueInBatch]
        .sort((a, b) => a.savedAtMs - b.savedAtMs)
        .slice(0, BATCH_SIZE)
    }
    const tombstones = Array.from(this.orphanedKeys, (key): RecordChange => [key, {}])
    // Deletions go in a separate batch. When the record kind is at its limit, a batch that contains
    // a new record is rejected as a whole, including the deletions that would have made room.
    const changes =
      tombstones.length > 0 ? tombstones : dueRows.flatMap((row) => toRecordChange(row, nowMs))
    const batch = takeUpToByteLimit(changes.slice(0, BATCH_SIZE), BATCH_BYTES)
    if (batch.length > 0) await this.records.putAll(LAST_SEEN, batch)
    return batch.length < dueCount
  }
}

function toRecordChange({ id, presences, lastSeen }: AgentRow, nowMs: number): RecordChange[] {
  if (lastSeen === undefined) return []
  const value = presences.length > 0 ? { ...lastSeen, atMs: nowMs } : lastSeen
  return [[agentKey(splitAgentDirectoryId(id)), { value }]]
}
