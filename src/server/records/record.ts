import { createHash } from 'node:crypto'
import { shaped } from '../../std/shape.ts'

/**
 * The kinds of 0.2.0. The digest under the gossip key `records` covers these and no others: nodes
 * of that release drop any other kind, and would never agree with a digest that includes it.
 */
export const FIRST_KINDS: readonly string[] = ['tenant', 'block', 'revocation', 'share', 'capture']

export type RecordValue = Readonly<Record<string, unknown>>

/** One version of a record, as nodes exchange and store it. */
export interface SharedRecord {
  /** The name of a RecordKind. A kind that only later releases know is kept and passed on. */
  readonly kind: string
  readonly key: string
  /**
   * The version is the counter, then the node that wrote it. A counter is the time of the write in
   * milliseconds since 1970, or one more than the highest that its node knew.
   */
  readonly counter: number
  readonly nodeId: string
  /** Undefined: the record was deleted. */
  readonly value?: RecordValue | undefined
  /** From then on the record has no effect. */
  readonly expiresAtMs?: number | undefined
  /** Until then it keeps older versions from returning. Undefined: for ever. */
  readonly keptUntilMs?: number | undefined
}

const KEY_CHARACTERS_MAX = 512
const KIND = /^[!-~]{1,64}$/

export type RecordId = Pick<SharedRecord, 'kind' | 'key'>

/** Equal for all versions of a record. */
export function idOf({ kind, key }: RecordId): string {
  return `${kind}\n${key}`
}

/** Undefined for a record that is malformed. */
export type RecordParser = (parsed: unknown) => SharedRecord | undefined

/** The text of a record: equal for equal records, on every node. */
export function recordText(record: SharedRecord): string {
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  const fields = [kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs]
  return JSON.stringify(fields.map((field) => field ?? null))
}

/** Whether `one` replaces `other`. Of two records that differ, exactly one replaces the other. */
export function replaces(one: SharedRecord, other: SharedRecord): boolean {
  if (one.counter !== other.counter) return one.counter > other.counter
  if (one.nodeId !== other.nodeId) return one.nodeId > other.nodeId
  return recordText(one) > recordText(other)
}

/** `replaces` for versions that may be missing. */
export function isNewerThan(
  one: SharedRecord | undefined,
  other: SharedRecord | undefined,
): boolean {
  return one !== undefined && (other === undefined || replaces(one, other))
}

const parseShape = shaped({
  kind: 'text',
  key: 'text',
  counter: 'integer',
  nodeId: 'text',
  value: 'object?',
  expiresAtMs: 'integer?',
  keptUntilMs: 'integer?',
})

/** A record of another node or a file; undefined if malformed. */
export function parseRecord(parsed: unknown): SharedRecord | undefined {
  const record = parseShape(parsed)
  if (record === undefined) return undefined
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  // A deletion always has an end. Without one, the record has lost its value.
  if (!KIND.test(kind) || !isRecordKey(key) || (value ?? keptUntilMs) === undefined)
    return undefined
  return { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs }
}

export function isRecordKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX
}

export function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

/** Undefined for text that is not JSON. The parser's error would quote it, and it may hold keys. */
export function jsonOf(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
