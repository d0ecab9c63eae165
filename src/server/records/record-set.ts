import { CodedError } from '../../std/errors.ts'
import {
  hashOf,
  isRecordKey,
  recordText,
  type RecordValue,
  replaces,
  type SharedRecord,
  FIRST_KINDS,
  idOf,
} from './record.ts'

/** The longest value as JSON. */
export const RECORD_BYTES_MAX = 65_536
/** All records of one kind, deletions included. No kind takes room of another. */
export const KIND_BYTES_MAX = 96 * 1024 * 1024
/** Parts of a cluster that were apart may each have filled a kind. */
const MERGED_BYTES_MAX = 2 * KIND_BYTES_MAX
/** Kinds that a set takes from others: later releases may add some, but not without end. */
const KINDS_MAX = 64
/** The memory of a record beside its text. */
const OVERHEAD_BYTES = 128

const DAY_MS = 86_400_000
/** A node that was away for longer may have missed deletions for good (history.ts). */
export const DELETIONS_KEPT_MS = 30 * DAY_MS

/** For the known kinds; the kinds of later releases have as many behind them. */
const KNOWN_BUCKETS = 64
const BUCKETS = 2 * KNOWN_BUCKETS
/** Far below the limit of a call. */
const PAGE_BYTES = 1024 * 1024

export type RecordErrorCode =
  | 'invalid-key'
  | 'too-large'
  | 'too-many'
  | 'needs-secret'
  | 'not-saved'
  | 'not-confirmed'

/** A write that is refused, or that no disk, database or coordinator has taken. */
export class RecordError extends CodedError<RecordErrorCode> {
  override readonly name = 'RecordError'
}

interface Entry {
  readonly id: string
  readonly record: SharedRecord
  readonly byteLength: number
  readonly bucket: number
  /** Its part of the digests. */
  readonly hash: bigint
  /** Whether it counts for the budget: it was in force at the last `expire`. */
  isLive: boolean
}

/** The records of one kind, by key. */
interface Shelf {
  readonly entries: Map<string, Entry>
  byteLength: number
  liveCount: number
}

/** A write of this node; without a value, a deletion. */
export type NewRecord = Pick<SharedRecord, 'kind' | 'key' | 'nodeId' | 'value' | 'expiresAtMs'>

/** Some of the records of another node, and where to go on. */
export interface RecordPage {
  readonly records: readonly SharedRecord[]
  readonly nextBucket?: number | undefined
  /** Set when the page ends within that bucket: the id of its last record. */
  readonly after?: string | undefined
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
  private readonly shelves = new Map<string, Shelf>()
  private readonly buckets = Array.from({ length: BUCKETS }, () => new Set<Entry>())
  /** Exclusive or of the hashes: their order does not matter, and adding one twice removes it. */
  private readonly digests = new BigUint64Array(BUCKETS)
  /** No record ends or is forgotten before then. */
  private nextEndMs = Number.POSITIVE_INFINITY
  /** The highest counter that was ever seen in a record of a known kind. */
  highestCounter = 0

  get(kind: string, key: string, nowMs: number): SharedRecord | undefined {
    const record = this.latest(kind, key)
    return record !== undefined && isInForce(record, nowMs) ? record : undefined
  }

  /** The newest version, even if it is a deletion or has expired. */
  latest(kind: string, key: string): SharedRecord | undefined {
    return this.shelves.get(kind)?.entries.get(key)?.record
  }

  /** The records of a kind that are in force. */
  *list(kind: string, nowMs: number): Generator<SharedRecord> {
    for (const { record } of this.shelves.get(kind)?.entries.values() ?? []) {
      if (isInForce(record, nowMs)) yield record
    }
  }

  /** All versions, deletions included: what is stored and exchanged. */
  *all(): Generator<SharedRecord> {
    for (const { record } of this.entries()) yield record
  }

  /** How many records of a kind were in force at the last `expire`. */
  liveCount(kind: string): number {
    return this.shelves.get(kind)?.liveCount ?? 0
  }

  /** Whether a record from elsewhere fits, when so many other kinds may come with it. */
  hasRoomFor(kind: string, otherKinds = 0): boolean {
    const shelf = this.shelves.get(kind)
    if (shelf !== undefined) return shelf.byteLength < MERGED_BYTES_MAX
    return this.shelves.size + otherKinds < KINDS_MAX || FIRST_KINDS.includes(kind)
  }

  /** Makes the next version of a record, for `merge`. Throws a RecordError beyond a limit. */
  draft(record: NewRecord, nowMs: number, budget = Number.POSITIVE_INFINITY): SharedRecord {
    const { kind, key, value, expiresAtMs } = record
    const previous = this.shelves.get(kind)?.entries.get(key)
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
    this.checkLimits(written, previous, budget)
    return written
  }

  /** Takes the records that are newer than those of this set, and returns them. */
  merge(records: Iterable<SharedRecord>, nowMs: number, isBounded = true): SharedRecord[] {
    const taken: SharedRecord[] = []
    for (const record of records) {
      const known = this.latest(record.kind, record.key)
      const isNewer = known === undefined || replaces(record, known)
      if (!isNewer || isForgotten(record, nowMs)) continue
      if (isBounded && known === undefined && !this.hasRoomFor(record.kind)) continue
      this.set(entryOf(record, nowMs))
      taken.push(record)
    }
    return taken
  }

  /**
   * Returns the records that have ended since the last call, and drops those that keep nothing from
   * returning any more. It costs nothing unless there are some.
   */
  expire(nowMs: number): SharedRecord[] {
    const ended: SharedRecord[] = []
    if (nowMs < this.nextEndMs) return ended
    this.nextEndMs = Number.POSITIVE_INFINITY
    for (const entry of this.entries()) {
      const { record, isLive } = entry
      const isOver = isForgotten(record, nowMs)
      if (isOver || (isLive && !isInForce(record, nowMs))) {
        this.remove(entry)
        if (!isOver) this.set({ ...entry, isLive: false })
        ended.push(record)
      } else this.noteEnd(entry)
    }
    return ended
  }

  /** Removes a record without a trace: another node can bring it back. */
  drop({ kind, key }: SharedRecord): void {
    const entry = this.shelves.get(kind)?.entries.get(key)
    if (entry !== undefined) this.remove(entry)
  }

  /** Equal on two nodes that hold the same records of known kinds. */
  get digest(): string {
    return this.digestOfAll(0, KNOWN_BUCKETS)
  }

  /** The digest of the kinds of later releases; '' without such records. */
  get laterDigest(): string {
    const hasLater = [...this.shelves.keys()].some((kind) => !FIRST_KINDS.includes(kind))
    return hasLater ? this.digestOfAll(KNOWN_BUCKETS, BUCKETS) : ''
  }

  /** The digest of each bucket. */
  bucketDigests(): string[] {
    return Array.from(this.digests, digestText)
  }

  /**
   * The records of the buckets whose digests differ from `theirs`; of all without any. The page
   * begins behind the id `after` in the first bucket. Without `after` no bucket is divided, since
   * nodes of 0.2.0 cannot go on within one.
   */
  pageFor(theirs: readonly unknown[], firstBucket = 0, after?: string): RecordPage {
    const own = this.bucketDigests()
    const records: SharedRecord[] = []
    let byteLength = 0
    // A node of 0.2.0 has no buckets for later kinds.
    const endBucket = theirs.length === KNOWN_BUCKETS ? KNOWN_BUCKETS : BUCKETS
    for (let bucket = Math.max(0, firstBucket); bucket < endBucket; bucket++) {
      if (own[bucket] === theirs[bucket]) continue
      if (byteLength >= PAGE_BYTES) return { records, nextBucket: bucket }
      const firstId = bucket === firstBucket ? (after ?? '') : ''
      const entries = [...(this.buckets[bucket] ?? [])].filter(({ id }) => id > firstId)
      for (const { id, record, byteLength: more } of entries.sort(byId)) {
        records.push(record)
        byteLength += more
        if (after !== undefined && byteLength >= PAGE_BYTES) {
          return { records, nextBucket: bucket, after: id }
        }
      }
    }
    return { records }
  }

  private *entries(): Generator<Entry> {
    for (const { entries } of this.shelves.values()) yield* entries.values()
  }

  private checkLimits(record: SharedRecord, previous: Entry | undefined, budget: number): void {
    const { kind, key, value } = record
    if (!isRecordKey(key)) throw new RecordError('invalid-key', `the id of a ${kind} is too long`)
    const valueBytes = value === undefined ? 0 : Buffer.byteLength(JSON.stringify(value))
    if (valueBytes > RECORD_BYTES_MAX) {
      const text = `the ${kind} has ${valueBytes} bytes, ${RECORD_BYTES_MAX} are allowed`
      throw new RecordError('too-large', text)
    }
    // Deletions always pass: they make room.
    if (value === undefined) return
    const grownBytes = byteLengthOf(recordText(record)) - (previous?.byteLength ?? 0)
    const isFull = previous?.isLive !== true && this.liveCount(kind) >= budget
    const heldBytes = this.shelves.get(kind)?.byteLength ?? 0
    if (isFull || (grownBytes > 0 && heldBytes + grownBytes > KIND_BYTES_MAX)) {
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
  }

  private set(entry: Entry): void {
    const { kind, key, counter } = entry.record
    const previous = this.shelves.get(kind)?.entries.get(key)
    if (previous !== undefined) this.remove(previous)
    const shelf = this.shelves.get(kind) ?? { entries: new Map(), byteLength: 0, liveCount: 0 }
    this.shelves.set(kind, shelf)
    shelf.entries.set(key, entry)
    this.buckets[entry.bucket]?.add(entry)
    this.count(shelf, entry, 1)
    this.noteEnd(entry)
    if (entry.bucket < KNOWN_BUCKETS) this.highestCounter = Math.max(this.highestCounter, counter)
  }

  private remove(entry: Entry): void {
    const { kind, key } = entry.record
    const shelf = this.shelves.get(kind) as Shelf
    shelf.entries.delete(key)
    if (shelf.entries.size === 0) this.shelves.delete(kind)
    this.buckets[entry.bucket]?.delete(entry)
    this.count(shelf, entry, -1)
  }

  private count(shelf: Shelf, { byteLength, isLive, bucket, hash }: Entry, sign: 1 | -1): void {
    shelf.byteLength += sign * byteLength
    if (isLive) shelf.liveCount += sign
    this.digests[bucket] = (this.digests[bucket] as bigint) ^ hash
  }

  private noteEnd({ record: { expiresAtMs, keptUntilMs }, isLive }: Entry): void {
    const endMs = (isLive ? expiresAtMs : undefined) ?? keptUntilMs ?? Number.POSITIVE_INFINITY
    this.nextEndMs = Math.min(this.nextEndMs, endMs)
  }

  private digestOfAll(firstBucket: number, endBucket: number): string {
    const digests = this.digests.subarray(firstBucket, endBucket)
    return digestText(digests.reduce((all, digest) => all ^ digest))
  }
}

/** The digest of a set without records. */
export const EMPTY_DIGEST = digestText(0n)

function digestText(digest: bigint): string {
  return digest.toString(16).padStart(16, '0')
}

function entryOf(record: SharedRecord, nowMs: number): Entry {
  const id = idOf(record)
  const text = recordText(record)
  const firstBucket = FIRST_KINDS.includes(record.kind) ? 0 : KNOWN_BUCKETS
  return {
    id,
    record,
    byteLength: byteLengthOf(text),
    bucket: firstBucket + (hashOf(id).readUInt8() % KNOWN_BUCKETS),
    hash: hashOf(text).readBigUInt64BE(),
    isLive: isInForce(record, nowMs),
  }
}

function byteLengthOf(text: string): number {
  return Buffer.byteLength(text) + OVERHEAD_BYTES
}

function byId(a: Entry, b: Entry): number {
  return a.id < b.id ? -1 : 1
}

function isInForce({ value, expiresAtMs }: SharedRecord, nowMs: number): boolean {
  return value !== undefined && (expiresAtMs ?? Number.POSITIVE_INFINITY) > nowMs
}

function isForgotten({ keptUntilMs }: SharedRecord, nowMs: number): boolean {
  return keptUntilMs !== undefined && keptUntilMs <= nowMs
}
