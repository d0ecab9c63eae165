import type { Replacement } from '../../../records/record-kind.ts'
import type { RecordStore } from '../../../records/record-store.ts'
import { agentKey } from '../agent-record.ts'
import type { AgentRow, AgentTable } from './agent-table.ts'
import { SIGHTING, type Sighting, fitting, splitListedId } from './sighting.ts'

/** One write: so many records, and far fewer bytes than a call takes. */
const BATCH = 500
const BATCH_BYTES = 1024 * 1024

/** An agent that is back within so long costs no write. */
const GONE_MS = 60_000

/** Agents that stay online are saved again after ten minutes, or five a second in a large fleet. */
const REFRESH_MS = 600_000
const REFRESH_EACH_MS = 200

type Change = readonly [key: string, Replacement<Sighting>]

/** Saves the sightings of enrolled agents, so that they outlive a stop of all nodes. */
export class SightingSaver {
  /** The keys of sightings whose agents were cleared. */
  readonly orphans = new Set<string>()
  private readonly agents: AgentTable
  private readonly records: Pick<RecordStore, 'putAll'>

  constructor(agents: AgentTable, records: Pick<RecordStore, 'putAll'>) {
    this.agents = agents
    this.records = records
  }

  /**
   * Writes one batch, the longest unsaved first, and resolves with whether more are due. Agents
   * that went less than `goneMs` ago wait. Rejects like a write.
   */
  async save(nowMs: number, goneMs = GONE_MS): Promise<boolean> {
    const refreshMs = Math.max(REFRESH_MS, this.agents.size * REFRESH_EACH_MS)
    const isDue = ({ record, present, last, savedAtMs }: AgentRow): boolean => {
      if (record === undefined) return false
      if (present.length > 0) return savedAtMs < Math.max(nowMs - refreshMs, record.enrolledAtMs)
      return last !== undefined && last.atMs > savedAtMs && nowMs - last.atMs >= goneMs
    }
    let due: AgentRow[] = []
    let dueCount = this.orphans.size
    for await (const slice of this.agents.slices()) {
      const more = slice.filter(isDue)
      dueCount += more.length
      due = [...due, ...more].sort((a, b) => a.savedAtMs - b.savedAtMs).slice(0, BATCH)
    }
    const deletions = Array.from(this.orphans, (key): Change => [key, {}])
    // Deletions go alone: a kind that is full refuses a whole batch, and they make room.
    const changes = deletions.length > 0 ? deletions : due.flatMap((row) => changeOf(row, nowMs))
    const batch = fitting(changes.slice(0, BATCH), BATCH_BYTES)
    if (batch.length > 0) await this.records.putAll(SIGHTING, batch)
    return batch.length < dueCount
  }
}

function changeOf({ id, present, sighting }: AgentRow, nowMs: number): Change[] {
  if (sighting === undefined) return []
  const value = present.length > 0 ? { ...sighting, atMs: nowMs } : sighting
  return [[agentKey(splitListedId(id)), { value }]]
}
