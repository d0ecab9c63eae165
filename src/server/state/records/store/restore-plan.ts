import { RecordError, type RecordSet } from './record-set.ts'
import { type SharedRecord, formatRecordId, isNewerThan } from './record.ts'

/**
 * Why a record from a backup is skipped: it has expired, the node already has the same content, or
 * it was changed or deleted after the backup.
 */
type SkipReason = 'expired' | 'unchanged' | 'changed' | 'deleted'

export interface RestorePlan {
  /** The versions to write, at most one per record. */
  readonly records: readonly SharedRecord[]
  readonly skipped: Readonly<Record<SkipReason, number>>
}

interface RestoreTarget {
  readonly set: RecordSet
  readonly nodeId: string
  readonly nowMs: number
  readonly getLimit: (kind: string) => number
  readonly isIrreversible: (backedUp: SharedRecord, current: SharedRecord) => boolean
}

/**
 * Decides which records from a backup to write, without changing any state. Records keep their
 * original versions, so any later change or deletion still wins, even one on a node that is
 * currently unreachable. With `shouldOverwrite`, the backup wins over the changes and deletions
 * that this node has seen, because the affected records get new versions. Throws a RecordError if
 * the records exceed a limit.
 */
export function planRestore(
  backup: readonly SharedRecord[],
  shouldOverwrite: boolean,
  target: RestoreTarget,
): RestorePlan {
  const { set, nowMs, getLimit } = target
  const plannedRecords = new Map<string, SharedRecord>()
  const counts = new Map<string, number>()
  const skipped = { expired: 0, unchanged: 0, changed: 0, deleted: 0 }
  for (const record of backup) {
    const { kind, key } = record
    const plannedRecord = plannedRecords.get(formatRecordId(record))
    const outcome = planRecord(
      record,
      plannedRecord ?? set.latest(kind, key),
      shouldOverwrite,
      target,
    )
    if (typeof outcome === 'string') {
      skipped[outcome] += 1
      continue
    }
    plannedRecords.set(formatRecordId(record), outcome)
    if ((plannedRecord ?? set.get(kind, key, nowMs)) !== undefined) continue
    const count = (counts.get(kind) ?? set.liveCount(kind)) + 1
    counts.set(kind, count)
    if (count > getLimit(kind) || !set.hasRoomFor(kind, counts.size - 1)) {
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
  }
  return { records: [...plannedRecords.values()], skipped }
}

function planRecord(
  record: SharedRecord,
  currentRecord: SharedRecord | undefined,
  shouldOverwrite: boolean,
  { set, nodeId, nowMs, isIrreversible }: RestoreTarget,
): SharedRecord | SkipReason {
  const { kind, key, value, expiresAtMs, keptUntilMs } = record
  if (Math.min(expiresAtMs ?? Infinity, keptUntilMs ?? Infinity) <= nowMs) return 'expired'
  if (currentRecord === undefined || isNewerThan(record, currentRecord)) return record
  const hasSameValue = JSON.stringify(currentRecord.value) === JSON.stringify(value)
  if (hasSameValue && currentRecord.expiresAtMs === expiresAtMs) return 'unchanged'
  if (!shouldOverwrite || isIrreversible(record, currentRecord))
    return currentRecord.value === undefined ? 'deleted' : 'changed'
  return set.draft({ kind, key, value, expiresAtMs, nodeId }, nowMs)
}
