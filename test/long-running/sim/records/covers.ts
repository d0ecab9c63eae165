import { supersedes, type SharedRecord } from '#server/state/records/store/record.ts'

/** Whether the records have this version of a record, or a newer one. */
export function covers(records: readonly SharedRecord[], record: SharedRecord): boolean {
  return records.some((held) => held.key === record.key && !supersedes(record, held))
}
