import { RecordError } from './record-set.ts'
import type { RecordParser, SharedRecord } from './record.ts'

/** JSON.stringify is recursive: a far deeper value could fit one call stack and not the next. */
const DEPTH_MAX = 64

/**
 * Returns a record as every reader will see it: a node after a restart, a peer, the database and a
 * backup. Throws a RecordError if they would refuse it or read something else. Every write passes
 * through here, so no kind can be acknowledged and then stop the next start.
 */
export function asStored(record: SharedRecord, parse: RecordParser): SharedRecord {
  const mistake = mistakeIn(record, 'it', 0)
  const stored = mistake === undefined ? parse(JSON.parse(JSON.stringify(record))) : undefined
  if (stored !== undefined) return stored
  const reason = mistake ?? 'its members do not have the types of this kind'
  throw new RecordError('invalid-value', `the ${record.kind} cannot be stored: ${reason}`)
}

function mistakeIn(value: unknown, name: string, depth: number): string | undefined {
  if (typeof value === 'number') {
    const largest = name.endsWith('Ms') ? Number.MAX_SAFE_INTEGER : Number.MAX_VALUE
    return Math.abs(value) <= largest ? undefined : `${name.slice(0, 100)} is ${value}`
  }
  if (typeof value !== 'object' || value === null) return undefined
  if (depth > DEPTH_MAX) return `it is nested more than ${DEPTH_MAX} levels deep`
  for (const [inner, member] of Object.entries(value)) {
    const mistake = mistakeIn(member, inner, depth + 1)
    if (mistake !== undefined) return mistake
  }
  return undefined
}
