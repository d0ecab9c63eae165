import { createHash } from 'node:crypto'
import { isObject, shapeValidator } from '#std/shape.ts'
import type { RecordKind } from '../record-kind.ts'

/**
 * The record kinds that the digest under the `records` gossip key covers. Do not change them:
 * nodes of different releases compare digests, and would otherwise pull from each other forever.
 * Newer kinds (called *later kinds*) have a separate digest.
 */
export const LEGACY_KINDS: readonly string[] = ['tenant', 'block', 'revocation', 'share', 'capture']

export type RecordValue = Readonly<Record<string, unknown>>

/** One version of a record, in the form that nodes exchange and store. */
export interface SharedRecord {
  /** The name of a RecordKind. Nodes also store and forward records of unknown kinds. */
  readonly kind: string
  readonly key: string
  /**
   * Versions are ordered by `counter`, then by the writer's `nodeId`. The counter is the write time
   * (Unix time in ms), increased if necessary to exceed the version that it replaces (see
   * `RecordSet.draft`).
   */
  readonly counter: number
  readonly nodeId: string
  /** Undefined if this version is a tombstone. */
  readonly value?: RecordValue | undefined
  /** When the record expires. Undefined means never. */
  readonly expiresAtMs?: number | undefined
  /**
   * When nodes may garbage-collect this version. Undefined means never. Until then even a deleted
   * or expired record is retained, so that it overrides older versions that other nodes may still
   * hold.
   */
  readonly keptUntilMs?: number | undefined
}

const KEY_LENGTH_MAX = 512
const KIND_PATTERN = /^[!-~]{1,64}$/

export type RecordId = Pick<SharedRecord, 'kind' | 'key'>

/** Returns a map key that is the same for all versions of a record. */
export function formatRecordId({ kind, key }: RecordId): string {
  return `${kind}\n${key}`
}

/** Validates a record from a peer, a file or the database. Returns undefined if it is malformed. */
export type RecordParser = (parsed: unknown) => SharedRecord | undefined

/**
 * Returns the canonical serialization used for digests and sizes. It is identical on every node.
 */
export function serializeCanonical(record: SharedRecord): string {
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  const fields = [kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs]
  return JSON.stringify(fields.map((field) => field ?? null))
}

/**
 * Whether `version` wins over `other`. This is a total order: of two different versions, exactly
 * one wins.
 */
export function supersedes(version: SharedRecord, other: SharedRecord): boolean {
  if (version.counter !== other.counter) return version.counter > other.counter
  if (version.nodeId !== other.nodeId) return version.nodeId > other.nodeId
  return serializeCanonical(version) > serializeCanonical(other)
}

/** Like `supersedes`, but treats a missing version as older than any other. */
export function isNewerThan(
  version: SharedRecord | undefined,
  other: SharedRecord | undefined,
): boolean {
  return version !== undefined && (other === undefined || supersedes(version, other))
}

type KindLookup = (name: string) => RecordKind<object> | undefined

const parseShape = shapeValidator({
  kind: 'text',
  key: 'text',
  counter: 'integer',
  nodeId: 'text',
  value: 'object?',
  expiresAtMs: 'integer?',
  keptUntilMs: 'integer?',
})

/**
 * Validates a record, including its value if `findKind` knows the kind. Returns undefined if it is
 * malformed.
 *
 * 0.2.0 and 0.3.0 stored timestamps with fractional milliseconds, so timestamps are
 * rounded up. The rounded version wins over the original.
 */
export function parseRecord(
  parsed: unknown,
  findKind: KindLookup = () => undefined,
): SharedRecord | undefined {
  const strictRecord = parseStrict(parsed, findKind)
  if (strictRecord !== undefined || !isObject(parsed)) return strictRecord
  const { kind, value } = parsed
  const needsRounding =
    isObject(value) && typeof kind === 'string' && !isValidValue(findKind(kind), value)
  const normalizedRecord = {
    ...roundTimestamps(parsed),
    value: needsRounding ? roundTimestamps(value) : value,
  }
  const roundedRecord = parseStrict(normalizedRecord, findKind)
  if (roundedRecord === undefined || supersedes(roundedRecord, parsed as never))
    return roundedRecord
  return { ...roundedRecord, nodeId: `${roundedRecord.nodeId}+` }
}

function parseStrict(parsed: unknown, findKind: KindLookup): SharedRecord | undefined {
  const record = parseShape(parsed)
  if (record === undefined) return undefined
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = record
  // Every record has a value or, if it is a tombstone, a `keptUntilMs`. A record with neither is
  // corrupt.
  if (!KIND_PATTERN.test(kind) || !isRecordKey(key) || (value ?? keptUntilMs) === undefined)
    return undefined
  if (value !== undefined && !isValidValue(findKind(kind), value)) return undefined
  return { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs }
}

function isValidValue(kind: RecordKind<object> | undefined, value: RecordValue): boolean {
  return kind === undefined || kind.parse(value) !== undefined
}

/**
 * Rounds up numeric properties whose names end in `Ms`, and clamps them to the safe integer range.
 */
function roundTimestamps(fields: RecordValue): RecordValue {
  const entries = Object.entries(fields).map(([name, field]) => {
    if (!name.endsWith('Ms') || typeof field !== 'number') return [name, field]
    return [name, Math.min(Math.ceil(field), Number.MAX_SAFE_INTEGER)]
  })
  return Object.fromEntries(entries) as RecordValue
}

export function isRecordKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && key.length <= KEY_LENGTH_MAX
}

export function sha256(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}
