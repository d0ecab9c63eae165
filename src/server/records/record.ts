import { createHash } from 'node:crypto'

/**
 * What nodes share: tenants that were made at run time, blocked endpoints, revoked tokens, the
 * shares of listeners that operators set, and which endpoints are captured.
 *
 * The digest under the gossip key `records` covers these kinds and no others: nodes of 0.2.0 drop
 * any other kind, and would never agree with a digest that includes it.
 */
export const RECORD_KINDS = ['tenant', 'block', 'revocation', 'share', 'capture'] as const
export type RecordKind = (typeof RECORD_KINDS)[number]

export type RecordValue = Readonly<Record<string, unknown>>

/** One version of a record, as nodes exchange and store it. */
export interface SharedRecord {
  /** A RecordKind, or a kind of a later release: that is kept and passed on, and has no effect. */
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

/** A record of another node or a file; undefined if malformed. */
export function parseRecord(parsed: unknown): SharedRecord | undefined {
  if (!isObject(parsed)) return undefined
  const { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } = parsed
  const isTime = (time: unknown) => time === undefined || Number.isSafeInteger(time)
  const isValid =
    typeof kind === 'string' &&
    KIND.test(kind) &&
    isRecordKey(key) &&
    Number.isSafeInteger(counter) &&
    typeof nodeId === 'string' &&
    // A deletion always has an end. Without one, the record has lost its value.
    (value === undefined ? keptUntilMs !== undefined : isValueOf(kind, value)) &&
    isTime(expiresAtMs) &&
    isTime(keptUntilMs)
  if (!isValid) return undefined
  return { kind, key, counter, nodeId, value, expiresAtMs, keptUntilMs } as SharedRecord
}

/** A revocation without its time would revoke nothing. */
function isValueOf(kind: string, value: unknown): boolean {
  return isObject(value) && (kind !== 'revocation' || Number.isSafeInteger(value['sinceMs']))
}

export function isRecordKind(kind: string): kind is RecordKind {
  return (RECORD_KINDS as readonly string[]).includes(kind)
}

export function isRecordKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && key.length <= KEY_CHARACTERS_MAX
}

export function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
