import { RecordError } from './record-set.ts'
import type { RecordParser, SharedRecord } from './record.ts'

/**
 * The maximum nesting depth of a record. JSON.stringify is recursive, so a much deeper value might
 * serialize when first written, but overflow the stack later.
 */
const DEPTH_MAX = 64

/**
 * Round-trips a record through JSON and returns it as every reader will see it: a restarted node, a
 * peer, the database or a backup. Throws a RecordError if readers would reject it or read a
 * different value. Every write goes through this check, so an acknowledged record can never break
 * the next startup.
 */
export function toStoredRecord(record: SharedRecord, parse: RecordParser): SharedRecord {
  const error = findValidationError(record, 'it', 0)
  const storedRecord = error === undefined ? parse(JSON.parse(JSON.stringify(record))) : undefined
  if (storedRecord !== undefined) return storedRecord
  const reason = error ?? 'its members do not have the types of this kind'
  throw new RecordError('invalid-value', `the ${record.kind} cannot be stored: ${reason}`)
}

function findValidationError(value: unknown, name: string, depth: number): string | undefined {
  if (typeof value === 'number') {
    const maxValue = name.endsWith('Ms') ? Number.MAX_SAFE_INTEGER : Number.MAX_VALUE
    return Math.abs(value) <= maxValue ? undefined : `${name.slice(0, 100)} is ${value}`
  }
  if (typeof value !== 'object' || value === null) return undefined
  if (depth > DEPTH_MAX) return `it is nested more than ${DEPTH_MAX} levels deep`
  for (const [key, child] of Object.entries(value)) {
    const error = findValidationError(child, key, depth + 1)
    if (error !== undefined) return error
  }
  return undefined
}
