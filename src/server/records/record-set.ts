import { DAY_MS } from '../../std/duration.ts'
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

/** The largest value of a record, measured as JSON. */
export const RECORD_BYTES_MAX = 65_536
/** The size up to which a node writes records of one kind, deletions included. */
export const KIND_BYTES_MAX = 96 * 1024 * 1024
/** The size up to which it accepts them from others: two sides of a partition may each be full. */
const MERGED_BYTES_MAX = 2 * KIND_BYTES_MAX
/** Bounds the kinds that a set accepts from other nodes, which may run a later release. */
const KINDS_MAX = 64
/** An estimate of the memory that a record needs in addition to its text. */
const OVERHEAD_BYTES = 128

/** How long a deletion is kept. A node that was stopped for longer may miss it (history.ts). */
export const DELETIONS_KEPT_MS = 30 * DAY_MS

/** A deletion is late after this time. Clocks or a restart explain less. */
const LATE_MS = 3_600_000

/** The first kinds have this many buckets, and the later kinds have as many after them. */
const GROUP_BUCKETS = 64
const BUCKETS = 2 * GROUP_BUCKETS
/** The size at which a page ends. It is far below the size limit of a call. */
const PAGE_BYTES = 1024 * 1024

export type RecordErrorCode =
  | 'invalid-key'
  | 'invalid-value'
  | 'too-large'
  | 'too-many'
  | 'needs-secret'
  | 'not-saved'
  | 'not-confirmed'
  | 'wrong-clock'
  | 'minority'

/** A write was refused, or no disk, database or coordinator has confirmed it. */
export class RecordError extends CodedError<RecordErrorCode> {
  override readonly name = 'RecordError'
}

/**
 * Where a version is in its life, by this node's clock. It moves back if the clock does.
 *
 *     live ── expiresAtMs ──▶ ended ── keptUntilMs ──▶ forgotten ── purge ──▶ gone
 *
 * A deletion begins as `ended`. A forgotten version stays only in case the clock is wrong. It is in
 * no digest, and goes only to a node by whose clock it is not forgotten.
 */
type Phase = 'live' | 'ended' | 'forgotten'

interface Entry {
  readonly id: string
  readonly record: SharedRecord
  readonly byteLength: number
  readonly bucket: number
  /** The hash of this version, which is part of its bucket's digest. */
  readonly hash: bigint
  /** As of the last `expire`. A live record counts against the budget. */
  readonly phase: Phase
}

/** The records of one kind, by key. */
interface KindIndex {
  readonly entries: Map<string, Entry>
  byteLength: number
  liveCount: number
}

/** A write of this node that has no version yet. Without a value, it is a deletion. */
type NewRecord = Pick<SharedRecord, 'kind' | 'key' | 'nodeId' | 'value' | 'expiresAtMs'>

/** Is told of each version that a merge stores, and of the one that it replaces. */
type Took = (record: SharedRecord, previous: SharedRecord | undefined) => void

/** A part of the records that one node pulls from another. */
export interface RecordPage {
  readonly records: readonly SharedRecord[]
  /** The bucket in which the next page begins; undefined on the last page. */
  readonly nextBucket?: number | undefined
  /** The id of this page's last record, if the next page continues in the same bucket. */
  readonly after?: string | undefined
}

/**
 * The records of one node, as a last-writer-wins map. It does no I/O and has no clock. Of two
 * versions of a record the newer one stays, and a deletion is a version too. So nodes that have
 * merged each other's records hold the same ones, whatever the order of the merges.
 *
 * Digests let two nodes find their differences cheaply. Each record belongs to a bucket, chosen by
 * the hash of its id. Nodes compare the two overall digests first, and if those differ, they
 * exchange only the buckets whose digests differ.
 *
 *     first kinds ─▶ buckets 0 to 63   ─▶ one digest each ─▶ digest
 *     later kinds ─▶ buckets 64 to 127 ─▶ one digest each ─▶ laterDigest
 */
export class RecordSet {
  private readonly kinds = new Map<string, KindIndex>()
  private readonly buckets = Array.from({ length: BUCKETS }, () => new Set<Entry>())
  /** The entries that are in no bucket. */
  private readonly forgotten = new Set<Entry>()
  /** The XOR of each bucket's hashes. Order does not matter, and a second XOR removes a hash. */
  private readonly digests = new BigUint64Array(BUCKETS)
  /** No record changes its phase while the clock stays between these times. */
  private lastEndMs = Number.NEGATIVE_INFINITY
  private nextEndMs = Number.POSITIVE_INFINITY
  /** The highest counter that this set has ever held in a record of the first kinds. */
  highestCounter = 0
  private readonly took: Took

  constructor(took: Took = () => {}) {
    this.took = took
  }

  /** Returns a record if it is in force. */
  get(kind: string, key: string, nowMs: number): SharedRecord | undefined {
    const record = this.latest(kind, key)
    return record !== undefined && isInForce(record, nowMs) ? record : undefined
  }

  /** Returns the newest version, even if it is a deletion, has expired or is forgotten. */
  latest(kind: string, key: string): SharedRecord | undefined {
    return this.entry(kind, key)?.record
  }

  /** The records of a kind that are in force. */
  *list(kind: string, nowMs: number): Generator<SharedRecord> {
    for (const { record } of this.kinds.get(kind)?.entries.values() ?? []) {
      if (isInForce(record, nowMs)) yield record
    }
  }

  /** Yields the newest version of every record, including deletions and expired records. */
  *all(): Generator<SharedRecord> {
    for (const { record, phase } of this.entries()) if (phase !== 'forgotten') yield record
  }

  /** Works like `all`, but includes the forgotten versions. */
  *held(): Generator<SharedRecord> {
    for (const { record } of this.entries()) yield record
  }

  /** How many records of a kind count against its budget. */
  liveCount(kind: string): number {
    return this.kinds.get(kind)?.liveCount ?? 0
  }

  /**
   * Whether the set accepts one more record of this kind from another node or a backup.
   * `otherKinds` reserves room for further kinds that arrive together with it.
   */
  hasRoomFor(kind: string, otherKinds = 0): boolean {
    const index = this.kinds.get(kind)
    if (index !== undefined) return index.byteLength < MERGED_BYTES_MAX
    return this.kinds.size + otherKinds < KINDS_MAX || FIRST_KINDS.includes(kind)
  }

  /**
   * Returns the next version of a record without storing it; `merge` does that. The version wins
   * against the one in this set, even if this node's clock is slow. Throws a RecordError if the
   * record exceeds a limit.
   */
  draft(record: NewRecord, nowMs: number, budget = Number.POSITIVE_INFINITY): SharedRecord {
    const { kind, key, value, expiresAtMs } = record
    const previous = this.entry(kind, key)
    const counter = Math.max(nowMs, this.highestCounter + 1, (previous?.record.counter ?? 0) + 1)
    // The new version must be kept as long as the previous one would have been, or 30 days if that
    // had no end. Otherwise a node that missed this write could bring the previous one back. The
    // days count from the counter, as `mayBeDeleted` expects, if a fast clock has raised that.
    const deletionEndMs = Math.max(nowMs, previous?.record.counter ?? 0) + DELETIONS_KEPT_MS
    const previousKeptUntilMs =
      previous === undefined ? 0 : (previous.record.keptUntilMs ?? deletionEndMs)
    const endMs = value === undefined ? deletionEndMs : expiresAtMs
    const written = {
      ...record,
      value: value && (JSON.parse(JSON.stringify(value)) as RecordValue),
      counter,
      keptUntilMs: endMs && Math.max(endMs, previousKeptUntilMs),
    }
    this.checkLimits(written, budget)
    return written
  }

  /** Throws a RecordError if these drafts of one kind do not fit into it together. */
  checkRoom(kind: string, drafts: readonly SharedRecord[], budget: number): void {
    let [addedCount, grownBytes] = [0, 0]
    // A full kind never refuses a deletion, because deletions make room.
    for (const record of drafts.filter(({ value }) => value !== undefined)) {
      const previous = this.entry(kind, record.key)
      if (previous?.phase !== 'live') addedCount += 1
      grownBytes += byteLengthOf(recordText(record)) - (previous?.byteLength ?? 0)
    }
    const isFull = addedCount > 0 && this.liveCount(kind) + addedCount > budget
    if (isFull || !this.makeRoom(kind, grownBytes)) {
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
  }

  /**
   * Stores the versions that are newer than those in the set, and returns them. With `isBounded` it
   * ignores new records that it has no room for.
   *
   * A forgotten version that meets an older one which is still about has not done its work: a clock
   * is wrong, or a node was away. It is renewed, so that it reaches the other nodes again.
   */
  merge(records: Iterable<SharedRecord>, nowMs: number, isBounded = true): SharedRecord[] {
    const taken: SharedRecord[] = []
    for (const sent of records) {
      const known = this.latest(sent.kind, sent.key)
      if (known === undefined && isBounded && !this.hasRoomFor(sent.kind)) continue
      const record = known === undefined ? sent : winnerOf(known, sent, nowMs)
      if (record === known) continue
      this.set(entryOf(record, nowMs))
      this.took(record, known)
      taken.push(record)
    }
    return taken
  }

  /**
   * Moves the records to their phases at this time, and returns those that have moved. It scans the
   * set only when something is due, so it is cheap to call often.
   */
  expire(nowMs: number): SharedRecord[] {
    if (this.lastEndMs <= nowMs && nowMs < this.nextEndMs) return []
    this.lastEndMs = Number.NEGATIVE_INFINITY
    this.nextEndMs = Number.POSITIVE_INFINITY
    const moved: Entry[] = []
    for (const entry of this.entries()) {
      const phase = phaseOf(entry.record, nowMs)
      if (phase === entry.phase) this.noteEnds(entry)
      else moved.push({ ...entry, phase })
    }
    for (const entry of moved) this.set(entry)
    return moved.map(({ record }) => record)
  }

  /** Returns new versions that keep these deletions for 30 more days, if their kinds have room. */
  renewals(records: readonly SharedRecord[], nowMs: number): SharedRecord[] {
    const hasRoom = (kind: string) => (this.kinds.get(kind)?.byteLength ?? 0) < KIND_BYTES_MAX / 2
    return records
      .filter((record) => record.value === undefined && isForgotten(record, nowMs))
      .flatMap((record) => (hasRoom(record.kind) ? renewed(record, nowMs) : []))
  }

  /**
   * Renews the version if it is a deletion that arrives late. A node that has left in the meantime
   * still has the record, and counts on 30 days from when it left.
   */
  renewedIfLate(sent: SharedRecord, nowMs: number): SharedRecord {
    const known = this.latest(sent.kind, sent.key)
    const hadNoEnd = known !== undefined && known.keptUntilMs === undefined
    const isLate = hadNoEnd && isForgotten(sent, nowMs + DELETIONS_KEPT_MS - LATE_MS)
    return isLate ? renewed(sent, nowMs) : sent
  }

  /** Destroys the forgotten versions that were to be kept until `certainMs` at most. */
  purge(certainMs: number): void {
    for (const entry of this.forgotten) if (isForgotten(entry.record, certainMs)) this.remove(entry)
  }

  /** Removes a record without leaving a deletion, so a later merge can bring it back. */
  drop({ kind, key }: SharedRecord): void {
    const entry = this.entry(kind, key)
    if (entry !== undefined) this.remove(entry)
  }

  /** The digest of the first kinds. It is equal on nodes that hold the same versions of them. */
  get digest(): string {
    return this.digestOfAll(0, GROUP_BUCKETS)
  }

  /** The digest of the later kinds; '' if the set has no such records. */
  get laterDigest(): string {
    const digest = this.digestOfAll(GROUP_BUCKETS, BUCKETS)
    return digest === EMPTY_DIGEST ? '' : digest
  }

  bucketDigests(): string[] {
    return Array.from(this.digests, digestText)
  }

  /**
   * Returns a page of the records in the buckets whose digests differ from `theirs`. An empty
   * `theirs` selects all buckets. The page begins in `firstBucket`, after the id `after`. If
   * `after` is undefined, pages end only between buckets: the caller is then a node of 0.2.0, which
   * cannot continue within one. `theirMs` is the time at the caller.
   */
  pageFor(
    theirs: readonly unknown[],
    firstBucket = 0,
    after?: string,
    theirMs = Infinity,
  ): RecordPage {
    const own = this.bucketDigests()
    const disputed = [...this.forgotten].filter(({ record }) => !isForgotten(record, theirMs))
    const records: SharedRecord[] = []
    let byteLength = 0
    // A node of 0.2.0 has no buckets for later kinds.
    const endBucket = theirs.length === GROUP_BUCKETS ? GROUP_BUCKETS : BUCKETS
    for (let bucket = Math.max(0, firstBucket); bucket < endBucket; bucket++) {
      const extra = disputed.filter((entry) => entry.bucket === bucket)
      if (own[bucket] === theirs[bucket] && extra.length === 0) continue
      if (byteLength >= PAGE_BYTES) return { records, nextBucket: bucket }
      const firstId = bucket === firstBucket ? (after ?? '') : ''
      const entries = [...(this.buckets[bucket] ?? []), ...extra].filter(({ id }) => id > firstId)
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

  private entry(kind: string, key: string): Entry | undefined {
    return this.kinds.get(kind)?.entries.get(key)
  }

  private *entries(): Generator<Entry> {
    for (const { entries } of this.kinds.values()) yield* entries.values()
  }

  /** Whether a kind may grow by so much. Forgotten versions give way. */
  private makeRoom(kind: string, grownBytes: number): boolean {
    const fits = () => (this.kinds.get(kind)?.byteLength ?? 0) + grownBytes <= KIND_BYTES_MAX
    if (grownBytes <= 0 || fits()) return true
    for (const entry of this.forgotten) if (entry.record.kind === kind) this.remove(entry)
    return fits()
  }

  private checkLimits(record: SharedRecord, budget: number): void {
    const { kind, key, value } = record
    if (!isRecordKey(key)) throw new RecordError('invalid-key', `the id of a ${kind} is too long`)
    const valueBytes = value === undefined ? 0 : Buffer.byteLength(JSON.stringify(value))
    if (valueBytes > RECORD_BYTES_MAX) {
      const text = `the ${kind} has ${valueBytes} bytes, ${RECORD_BYTES_MAX} are allowed`
      throw new RecordError('too-large', text)
    }
    this.checkRoom(kind, [record], budget)
  }

  private set(entry: Entry): void {
    const { kind, key, counter } = entry.record
    const previous = this.entry(kind, key)
    if (previous !== undefined) this.remove(previous)
    const index = this.kinds.get(kind) ?? { entries: new Map(), byteLength: 0, liveCount: 0 }
    this.kinds.set(kind, index)
    index.entries.set(key, entry)
    this.count(index, entry, 1)
    this.noteEnds(entry)
    this.placeOf(entry).add(entry)
    if (entry.bucket < GROUP_BUCKETS) this.highestCounter = Math.max(this.highestCounter, counter)
  }

  private remove(entry: Entry): void {
    const { kind, key } = entry.record
    const index = this.kinds.get(kind) as KindIndex
    index.entries.delete(key)
    if (index.entries.size === 0) this.kinds.delete(kind)
    this.placeOf(entry).delete(entry)
    this.count(index, entry, -1)
  }

  private placeOf({ phase, bucket }: Entry): Set<Entry> {
    return phase === 'forgotten' ? this.forgotten : (this.buckets[bucket] as Set<Entry>)
  }

  private count(index: KindIndex, { byteLength, phase, bucket, hash }: Entry, sign: 1 | -1): void {
    index.byteLength += sign * byteLength
    if (phase === 'live') index.liveCount += sign
    if (phase !== 'forgotten') this.digests[bucket] = (this.digests[bucket] as bigint) ^ hash
  }

  private noteEnds({ record: { expiresAtMs, keptUntilMs }, phase }: Entry): void {
    const beganMs = { live: undefined, ended: expiresAtMs, forgotten: keptUntilMs }[phase]
    const endMs = { live: expiresAtMs ?? keptUntilMs, ended: keptUntilMs, forgotten: undefined }[
      phase
    ]
    this.lastEndMs = Math.max(this.lastEndMs, beganMs ?? Number.NEGATIVE_INFINITY)
    this.nextEndMs = Math.min(this.nextEndMs, endMs ?? Number.POSITIVE_INFINITY)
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
  const firstBucket = FIRST_KINDS.includes(record.kind) ? 0 : GROUP_BUCKETS
  return {
    id,
    record,
    byteLength: byteLengthOf(text),
    bucket: firstBucket + (hashOf(id).readUInt8() % GROUP_BUCKETS),
    hash: hashOf(text).readBigUInt64BE(),
    phase: phaseOf(record, nowMs),
  }
}

function phaseOf(record: SharedRecord, nowMs: number): Phase {
  if (isForgotten(record, nowMs)) return 'forgotten'
  return isInForce(record, nowMs) ? 'live' : 'ended'
}

function winnerOf(known: SharedRecord, sent: SharedRecord, nowMs: number): SharedRecord {
  const [winner, loser] = replaces(sent, known) ? [sent, known] : [known, sent]
  return isForgotten(winner, nowMs) && !isForgotten(loser, nowMs) ? renewed(winner, nowMs) : winner
}

/** The same version, kept for longer. It wins by its text, and loses to any later write. */
function renewed(record: SharedRecord, nowMs: number): SharedRecord {
  return { ...record, keptUntilMs: nowMs + DELETIONS_KEPT_MS }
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
