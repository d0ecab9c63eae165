import { DAY_MS } from '#std/duration.ts'
import { mergeWriteResults, type WriteResult } from '../../../state/records/record-backend.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'
import {
  AGENT_RECORD,
  AGENT_REMOVAL_RECORD,
  removalKey,
  VERSION_INCREMENTS,
} from '../agent-record.ts'
import type { EnrolledAgent } from './agent-index.ts'

/** How long a removal outlives an agent whose deletion some node has missed. */
const UNCONFIRMED_DELETION_TTL_MS = 30 * DAY_MS

/**
 * Writes an agent's removal record, and sets the `state` of its agent record. Neither write
 * needs a quorum or waits for the other.
 */
export async function writeRemoval(
  records: RecordStore,
  { key, agent }: EnrolledAgent,
): Promise<WriteResult> {
  const writes = [records.put(AGENT_REMOVAL_RECORD, removalKey(key, agent), {})]
  // Mark only once, or the increments of repeated removals would add up and outrank a deletion.
  if (agent.state !== 'removed') {
    const value = { ...agent, state: 'removed' } as const
    writes.push(records.putAll(AGENT_RECORD, [[key, { value, step: VERSION_INCREMENTS.remove }]]))
  }
  return mergeWriteResults(await Promise.all(writes))
}

/**
 * Discards the removal record of a deleted agent. If a node has missed the agent's deletion, the
 * record expires later instead: records replicate in any order, so that node could otherwise lose
 * the removal while it still has the agent.
 */
export async function discardRemoval(
  records: RecordStore,
  { key, agent }: EnrolledAgent,
  deletion: WriteResult,
  nowMs: number,
): Promise<void> {
  const id = removalKey(key, agent)
  if (!records.has(AGENT_REMOVAL_RECORD, id)) return
  if (deletion.missing_nodes === undefined) await records.delete(AGENT_REMOVAL_RECORD, id)
  else await records.put(AGENT_REMOVAL_RECORD, id, {}, nowMs + UNCONFIRMED_DELETION_TTL_MS)
}
