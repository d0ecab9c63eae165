import { createHash } from 'node:crypto'
import { isObject, shaped } from '../../std/shape.ts'
import type { RecordKind } from './record-kind.ts'

/**
 * The kinds that 0.2.0 knows. All other kinds are called *later kinds*. The digest under the gossip
 * key `records` covers only the first kinds: a node of 0.2.0 drops any other kind, so it would
 * never reach a digest that includes one.
 */
export const FIRST_KINDS: readonly string[] = ['tenant', 'block', 'revocation', 'share', 'capture']

export type RecordValue = Readonly<Record<string, unknown>>

/** One version of a record, as nodes exchange and store it. */
export interface SharedRecord {
  /** The name of a RecordKind. A node stores and passes on kinds that it does not know. */
  readonly kind: string
  readonly key: string
  /**
   * Versions are ordered by `counter`, and then by the `nodeId` of the writer. The counter is the
   * time of the write in milliseconds since 1970, raised if necessary so that it exceeds the
   * version that it replaces (`RecordSet.draft`).
   */
  readonly counter: number
  readonly nodeId: string
  /** Undefined if this version is a deletion (a tombstone). */
  readonly value?: RecordValue | undefined
  /** When the record stops having an effect. Undefined means never. */
  readonly expiresAtMs?: number | undefined
  /**
   * When nodes forget this version. Undefined means never. Until then even a deleted or expired
   * record is kept, so that it wins against an older version that another node still has.
   */
  readonly keptUntilMs?: number | undefined
}

const KEY_CHARACTERS_MAX = 512
const KIND = /^[!-~]{1,64}$/

export type RecordId = Pick<SharedRecord, 'kind' | 'key'>

/** Returns a map key that all versions of a record have in common. */
export function idOf({ kind, key }: RecordId): string {
  return `${kind}\n${key}`
}

/** Validates a record from another node, a file or the database; undefined if it is malformed. */
export type RecordParser = (parsed: unknown) => SharedRecord | undefined

/** Returns the text that digests and sizes are computed from. Every node gets the same text. */
export function recordText(record: SharedRecord): string {
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  const fields = [kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs]
  return JSON.stringify(fields.map((field) => field ?? null))
}

/** Whether version `one` wins against `other`. Of two different versions, exactly one wins. */
export function replaces(one: SharedRecord, other: SharedRecord): boolean {
  if (one.counter !== other.counter) return one.counter > other.counter
  if (one.nodeId !== other.nodeId) return one.nodeId > other.nodeId
  return recordText(one) > recordText(other)
}

/** Works like `replaces`, but a missing version counts as older than any other. */
export function isNewerThan(
  one: SharedRecord | undefined,
  other: SharedRecord | undefined,
): boolean {
  return one !== undefined && (other === undefined || replaces(one, other))
}

type KindOf = (name: string) => RecordKind<object> | undefined

const parseShape = shaped({
  kind: 'text',
  key: 'text',
  counter: 'integer',
  nodeId: 'text',
  value: 'object?',
  expiresAtMs: 'integer?',
  keptUntilMs: 'integer?',
})

/**
 * Validates a record, and also its value if `kindOf` knows the kind; undefined if it is malformed.
 *
 * 0.2.0 and 0.3.0 stored and sent times with fractions of a millisecond, so times are rounded up.
 * The rounded version wins against the one that such a node still holds. That node then pulls it,
 * and the digests agree again.
 */
export function parseRecord(
  parsed: unknown,
  kindOf: KindOf = () => undefined,
): SharedRecord | undefined {
  const exact = parseExactly(parsed, kindOf)
  if (exact !== undefined || !isObject(parsed)) return exact
  const { kind, value } = parsed
  const needsRounding = isObject(value) && typeof kind === 'string' && !fits(kindOf(kind), value)
  const whole = { ...withWholeTimes(parsed), value: needsRounding ? withWholeTimes(value) : value }
  const rounded = parseExactly(whole, kindOf)
  if (rounded === undefined || replaces(rounded, parsed as never)) return rounded
  return { ...rounded, nodeId: `${rounded.nodeId}+` }
}

function parseExactly(parsed: unknown, kindOf: KindOf): SharedRecord | undefined {
  const record = parseShape(parsed)
  if (record === undefined) return undefined
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  // A deletion always has `keptUntilMs`, so a record with neither that nor a value is damaged.
  if (!KIND.test(kind) || !isRecordKey(key) || (value ?? keptUntilMs) === undefined)
    return undefined
  if (value !== undefined && !fits(kindOf(kind), value)) return undefined
  return { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs }
}

function fits(kind: RecordKind<object> | undefined, value: RecordValue): boolean {
  return kind === undefined || kind.parse(value) !== undefined
}

/** Rounds the numbers whose names end in `Ms` up, and limits them to the safe integers. */
function withWholeTimes(members: RecordValue): RecordValue {
  const entries = Object.entries(members).map(([name, member]) => {
    if (!name.endsWith('Ms') || typeof member !== 'number') return [name, member]
    return [name, Math.min(Math.ceil(member), Number.MAX_SAFE_INTEGER)]
  })
  return Object.fromEntries(entries) as RecordValue
}

export function isRecordKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX
}

export function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
