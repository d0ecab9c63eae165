import { CodedError } from '../../std/errors.ts'
import {
  hashOf,
  isRecordKey,
  recordText,
  type RecordValue,
  replaces,
  type SharedRecord,
  FIRST_KINDS,
} from './record.ts'

/** The longest value as JSON, and all records together. */
export const RECORD_BYTES_MAX = 65_536
export const SET_BYTES_MAX = 4 * 1024 * 1024
/** Parts of a cluster that were apart may each have filled their set. */
const MERGED_BYTES_MAX = 4 * SET_BYTES_MAX
/** The memory of a record beside its text. */
const OVERHEAD_BYTES = 128

const DAY_MS = 86_400_000
/** A node that was away for longer takes a whole copy of another node. */
export const DELETIONS_KEPT_MS = 30 * DAY_MS

/** For the known kinds; the kinds of later releases have as many behind them. */
const KNOWN_BUCKETS = 64
const BUCKETS = 2 * KNOWN_BUCKETS
const DIGEST_BYTES = 8
/** Enough for a call; a bucket is never divided. */
const PAGE_BYTES = 1024 * 1024

export type RecordErrorCode = 'invalid-key' | 'too-large' | 'too-many' | 'needs-secret'

/** A record that is refused where it is written. */
export class RecordError extends CodedError<RecordErrorCode> {
  override readonly name = 'RecordError'
}

/** Records of known kinds, or of the kinds of later releases. */
type Part = 'known' | 'later'

interface Entry {
  readonly record: SharedRecord
  readonly byteLength: number
  readonly part: Part
  readonly bucket: number
  readonly hash: Buffer
}

/** What a node writes; without a value, a deletion. */
export type NewRecord = Pick<SharedRecord, 'kind' | 'key' | 'nodeId' | 'value' | 'expiresAtMs'>

/** Some of the records of another node, and where to go on. */
export interface RecordPage {
  readonly records: readonly SharedRecord[]
  readonly nextBucket?: number | undefined
}

/**
 * A replicated set of records, without clocks or sockets: of two versions the newer one stays, so
 * that nodes hold the same records after they have merged each other's, in any order.
 *
 *     known kinds ─▶ buckets 0 to 63, by hash of the key ─▶ a digest each ─▶ digest
 *     later kinds ─▶ buckets 64 to 127                   ─▶ a digest each ─▶ laterDigest
 *
 * Two nodes with the same digests hold the same. Else they exchange the buckets that differ.
 */
export class RecordSet {
  private readonly entries = new Map<string, Entry>()
  private readonly digests = Buffer.alloc(BUCKETS * DIGEST_BYTES)
  /** Apart, so that later kinds never take the room for a revocation. */
  private readonly byteLengths: Record<Part, number> = { known: 0, later: 0 }
  /** The highest counter that was ever seen in a record of a known kind. */
  highestCounter = 0

  get size(): number {
    return this.entries.size
  }

  get(kind: string, key: string, nowMs: number): SharedRecord | undefined {
    const record = this.entries.get(idOf(kind, key))?.record
    return record !== undefined && isInForce(record, nowMs) ? record : undefined
  }

  /** The newest version, even if it is a deletion or has expired. */
  latest(kind: string, key: string): SharedRecord | undefined {
    return this.entries.get(idOf(kind, key))?.record
  }

  /** The records of a kind that are in force. */
  *list(kind: string, nowMs: number): Generator<SharedRecord> {
    for (const { record } of this.entries.values()) {
      if (record.kind === kind && isInForce(record, nowMs)) yield record
    }
  }

  /** All versions, deletions included: what is stored and exchanged. */
  *all(): Generator<SharedRecord> {
    for (const { record } of this.entries.values()) yield record
  }

  /** Writes a record as the newest version. Throws a RecordError beyond a limit. */
  put(record: NewRecord, nowMs: number, budget = Number.POSITIVE_INFINITY): SharedRecord {
    const { kind, key, value, expiresAtMs } = record
    const previous = this.entries.get(idOf(kind, key))
    // An older version that lives longer must not come back from a node that missed this one.
    const outlivedMs =
      previous === undefined ? 0 : (previous.record.keptUntilMs ?? nowMs + DELETIONS_KEPT_MS)
    const endMs = value === undefined ? nowMs + DELETIONS_KEPT_MS : expiresAtMs
    const written = {
      ...record,
      value: value && (JSON.parse(JSON.stringify(value)) as RecordValue),
      counter: Math.max(nowMs, this.highestCounter + 1, (previous?.record.counter ?? 0) + 1),
      keptUntilMs: endMs && Math.max(endMs, outlivedMs),
    }
    const entry = entryOf(written)
    this.checkLimits(entry, previous, budget)
    this.set(entry)
    return written
  }

  /** Takes the records that are newer than those of this set, and returns them. */
  merge(
    records: Iterable<SharedRecord>,
    nowMs: number,
    bytesMax = MERGED_BYTES_MAX,
  ): SharedRecord[] {
    const taken: SharedRecord[] = []
    for (const record of records) {
      const known = this.entries.get(idOf(record.kind, record.key))?.record
      const isNewer = known === undefined || replaces(record, known)
      if (!isNewer || isForgotten(record, nowMs)) continue
      const entry = entryOf(record)
      if (this.byteLengths[entry.part] + entry.byteLength > bytesMax) continue
      this.set(entry)
      taken.push(record)
    }
    return taken
  }

  /** Drops the records that have no effect and keep nothing from returning; returns them. */
  forget(nowMs: number): SharedRecord[] {
    const forgotten: SharedRecord[] = []
    for (const entry of this.entries.values()) {
      if (!isForgotten(entry.record, nowMs)) continue
      this.remove(entry)
      forgotten.push(entry.record)
    }
    return forgotten
  }

  /** The same text on two nodes means the same records of known kinds. */
  get digest(): string {
    return this.digestOfAll(0, KNOWN_BUCKETS)
  }

  /** The same for the kinds of later releases; '' without such records. */
  get laterDigest(): string {
    return this.byteLengths.later === 0 ? '' : this.digestOfAll(KNOWN_BUCKETS, BUCKETS)
  }

  /** The digest of each bucket. */
  bucketDigests(): string[] {
    return Array.from({ length: BUCKETS }, (_, bucket) => this.digestOf(bucket).toString('hex'))
  }

  /** The records of the buckets whose digests differ from `theirs`; of all without any. */
  pageFor(theirs: readonly unknown[], firstBucket = 0): RecordPage {
    const own = this.bucketDigests()
    const records: SharedRecord[] = []
    let byteLength = 0
    // A node of 0.2.0 has no buckets for later kinds.
    const endBucket = theirs.length === KNOWN_BUCKETS ? KNOWN_BUCKETS : BUCKETS
    for (let bucket = firstBucket; bucket < endBucket; bucket++) {
      if (own[bucket] === theirs[bucket]) continue
      if (byteLength >= PAGE_BYTES) return { records, nextBucket: bucket }
      for (const entry of this.entries.values()) {
        if (entry.bucket !== bucket) continue
        records.push(entry.record)
        byteLength += entry.byteLength
      }
    }
    return { records }
  }

  private checkLimits(
    { record, byteLength }: Entry,
    previous: Entry | undefined,
    budget: number,
  ): void {
    const { kind, key, value } = record
    if (!isRecordKey(key)) throw new RecordError('invalid-key', `the id of a ${kind} is too long`)
    const valueBytes = value === undefined ? 0 : Buffer.byteLength(JSON.stringify(value))
    if (valueBytes > RECORD_BYTES_MAX) {
      const text = `the ${kind} has ${valueBytes} bytes, ${RECORD_BYTES_MAX} are allowed`
      throw new RecordError('too-large', text)
    }
    // Deletions always pass: they make room.
    if (value === undefined) return
    const grownBytes = byteLength - (previous?.byteLength ?? 0)
    const isFull = previous === undefined && this.countOf(kind) >= budget
    if (isFull || this.byteLengths.known + grownBytes > SET_BYTES_MAX) {
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
  }

  private countOf(kind: string): number {
    let count = 0
    for (const { record } of this.entries.values()) if (record.kind === kind) count += 1
    return count
  }

  private set(entry: Entry): void {
    const { kind, key, counter } = entry.record
    const previous = this.entries.get(idOf(kind, key))
    if (previous !== undefined) this.remove(previous)
    this.entries.set(idOf(kind, key), entry)
    this.byteLengths[entry.part] += entry.byteLength
    if (entry.part === 'known') this.highestCounter = Math.max(this.highestCounter, counter)
    mix(this.digests, entry.bucket * DIGEST_BYTES, entry.hash)
  }

  private remove(entry: Entry): void {
    this.entries.delete(idOf(entry.record.kind, entry.record.key))
    this.byteLengths[entry.part] -= entry.byteLength
    mix(this.digests, entry.bucket * DIGEST_BYTES, entry.hash)
  }

  private digestOfAll(firstBucket: number, endBucket: number): string {
    const digest = Buffer.alloc(DIGEST_BYTES)
    for (let bucket = firstBucket; bucket < endBucket; bucket++)
      mix(digest, 0, this.digestOf(bucket))
    return digest.toString('hex')
  }

  private digestOf(bucket: number): Buffer {
    return this.digests.subarray(bucket * DIGEST_BYTES, (bucket + 1) * DIGEST_BYTES)
  }
}

function entryOf(record: SharedRecord): Entry {
  const text = recordText(record)
  const part = FIRST_KINDS.includes(record.kind) ? 'known' : 'later'
  const firstBucket = part === 'known' ? 0 : KNOWN_BUCKETS
  return {
    record,
    byteLength: Buffer.byteLength(text) + OVERHEAD_BYTES,
    part,
    bucket: firstBucket + (hashOf(idOf(record.kind, record.key)).readUInt8() % KNOWN_BUCKETS),
    hash: hashOf(text),
  }
}

function idOf(kind: string, key: string): string {
  return `${kind}\n${key}`
}

function isInForce({ value, expiresAtMs }: SharedRecord, nowMs: number): boolean {
  return value !== undefined && (expiresAtMs ?? Number.POSITIVE_INFINITY) > nowMs
}

function isForgotten({ keptUntilMs }: SharedRecord, nowMs: number): boolean {
  return keptUntilMs !== undefined && keptUntilMs <= nowMs
}

/** Exclusive or: the order of records does not matter, and adding one twice removes it. */
function mix(digests: Buffer, at: number, hash: Buffer): void {
  for (let i = 0; i < DIGEST_BYTES; i++) {
    digests[at + i] = (digests[at + i] as number) ^ (hash[i] as number)
  }
}
