import { DAY_MS } from '#std/duration.ts'
import { CodedError } from '#std/errors.ts'
import {
  sha256,
  isRecordKey,
  serializeCanonical,
  type RecordValue,
  supersedes,
  type SharedRecord,
  LEGACY_KINDS,
  formatRecordId,
} from './record.ts'

/** The maximum size of a record's value, serialized as JSON. */
export const RECORD_BYTES_MAX = 65_536
/** The size limit per record kind for local writes, including tombstones. */
export const KIND_BYTES_MAX = 96 * 1024 * 1024
/**
 * The size limit per record kind when merging from peers. It is twice the local limit, because both
 * sides of a partition may have reached that limit.
 */
const MERGED_BYTES_MAX = 2 * KIND_BYTES_MAX
/** The maximum number of kinds accepted from peers, which may run a newer release. */
const KINDS_MAX = 64
/** The estimated memory overhead per record, in addition to its serialized size. */
const OVERHEAD_BYTES = 128

/**
 * How long a tombstone is kept. A node that is stopped for longer may miss the deletion (see
 * history.ts).
 */
export const TOMBSTONE_TTL_MS = 30 * DAY_MS

/**
 * A tombstone that takes longer than this to reach the node counts as late, and its TTL is
 * restarted. Shorter delays can be explained by clock skew or a restart.
 */
const LATE_TOMBSTONE_MS = 3_600_000

/**
 * The number of digest buckets per group. There are two groups: LEGACY_KINDS, and all other
 * kinds.
 */
const BUCKETS_PER_GROUP = 64
const BUCKET_COUNT = 2 * BUCKETS_PER_GROUP
/** The target page size, well below the RPC size limit. */
const PAGE_BYTES = 1024 * 1024

export type RecordErrorCode =
  | 'invalid-key'
  | 'invalid-value'
  | 'too-large'
  | 'too-many'
  | 'needs-secret'
  | 'needs-storage'
  | 'memory-only'
  | 'not-joined'
  | 'not-saved'
  | 'not-confirmed'
  | 'wrong-clock'
  | 'minority'

/** A write was rejected, or was not confirmed by any disk, the database or the coordinator. */
export class RecordError extends CodedError<RecordErrorCode> {
  override readonly name = 'RecordError'
}

/**
 * The lifecycle phase of a version according to the local clock. If the clock is set back, a
 * version can return to an earlier phase.
 *
 *     live ── expiresAtMs ──▶ inactive ── keptUntilMs ──▶ purgeable ── purge ──▶ removed
 *
 * A tombstone starts as `inactive`. A purgeable version is kept only in case the clock is wrong. It
 * is excluded from digests, and is sent only to nodes whose clocks have not reached its
 * `keptUntilMs`.
 */
type RecordPhase = 'live' | 'inactive' | 'purgeable'

interface RecordEntry {
  readonly id: string
  readonly record: SharedRecord
  readonly byteLength: number
  readonly bucket: number
  /** The hash of this version, which contributes to its bucket's digest. */
  readonly hash: bigint
  /** The phase as of the last `expire` call. Only live records count against the kind's limit. */
  readonly phase: RecordPhase
}

/** The records of one kind, by key. */
interface KindIndex {
  readonly entries: Map<string, RecordEntry>
  byteLength: number
  liveCount: number
}

/** A local write that has not been assigned a version yet. Without a value, it is a deletion. */
type NewRecord = Pick<SharedRecord, 'kind' | 'key' | 'nodeId' | 'value' | 'expiresAtMs'>

/** Called for each version that a merge stores, along with the version that it replaces. */
type VersionStoredCallback = (record: SharedRecord, previous: SharedRecord | undefined) => void

/** One page of the records that a node pulls from a peer. */
export interface RecordPage {
  readonly records: readonly SharedRecord[]
  /** The bucket at which the next page starts. Undefined on the last page. */
  readonly nextBucket?: number | undefined
  /** The ID of this page's last record, if the next page continues in the same bucket. */
  readonly after?: string | undefined
}

/**
 * A node's records as a last-writer-wins map, with no I/O or clock. The newer of two versions wins,
 * and a deletion is a version too (a tombstone). Nodes that have merged each other's records
 * therefore converge, regardless of merge order.
 *
 * Digests let two nodes find their differences cheaply. Each record is assigned to a bucket by the
 * hash of its ID. Nodes compare the two top-level digests first and, if those differ, exchange only
 * the buckets whose digests differ.
 *
 *     legacy kinds ─▶ buckets 0 to 63   ─▶ one digest each ─▶ digest
 *     later kinds  ─▶ buckets 64 to 127 ─▶ one digest each ─▶ nonLegacyKindsDigest
 */
export class RecordSet {
  private readonly kinds = new Map<string, KindIndex>()
  private readonly buckets = Array.from({ length: BUCKET_COUNT }, () => new Set<RecordEntry>())
  /** The purgeable entries, which are not in any bucket. */
  private readonly purgeableEntries = new Set<RecordEntry>()
  /**
   * The XOR of the hashes in each bucket. It is order-independent, and XORing a hash again removes
   * it.
   */
  private readonly digests = new BigUint64Array(BUCKET_COUNT)
  /**
   * When a record most recently changed phase. `expire` has nothing to do between this time
   * and `nextTransitionAtMs`.
   */
  private lastTransitionAtMs = Number.NEGATIVE_INFINITY
  private nextTransitionAtMs = Number.POSITIVE_INFINITY
  /** The highest version counter seen so far. Covers only the record kinds in LEGACY_KINDS. */
  highestCounter = 0
  private readonly onVersionStored: VersionStoredCallback

  constructor(onVersionStored: VersionStoredCallback = () => {}) {
    this.onVersionStored = onVersionStored
  }

  /** Returns a record if it is active, meaning neither deleted nor expired. */
  get(kind: string, key: string, nowMs: number): SharedRecord | undefined {
    const record = this.latest(kind, key)
    return record !== undefined && isActive(record, nowMs) ? record : undefined
  }

  /** Returns the newest version, even if it is a tombstone, expired or purgeable. */
  latest(kind: string, key: string): SharedRecord | undefined {
    return this.entry(kind, key)?.record
  }

  /** Yields the active records of a kind. */
  *list(kind: string, nowMs: number): Generator<SharedRecord> {
    for (const { record } of this.kinds.get(kind)?.entries.values() ?? []) {
      if (isActive(record, nowMs)) yield record
    }
  }

  /** Yields the newest version of every record, including tombstones and expired records. */
  *all(): Generator<SharedRecord> {
    for (const { record, phase } of this.entries()) if (phase !== 'purgeable') yield record
  }

  /** Like `all`, but also includes purgeable versions. */
  *allIncludingPurgeable(): Generator<SharedRecord> {
    for (const { record } of this.entries()) yield record
  }

  /** Returns the number of records that count against a kind's limit. */
  liveCount(kind: string): number {
    return this.kinds.get(kind)?.liveCount ?? 0
  }

  /**
   * Whether the set can accept another record of this kind from a peer or a backup.
   * `otherKindCount` reserves room for additional new kinds in the same batch.
   */
  hasRoomFor(kind: string, otherKindCount = 0): boolean {
    const index = this.kinds.get(kind)
    if (index !== undefined) return index.byteLength < MERGED_BYTES_MAX
    return this.kinds.size + otherKindCount < KINDS_MAX || LEGACY_KINDS.includes(kind)
  }

  /**
   * Builds the next version of a record without storing it (see `merge`). The new version
   * supersedes the current one even if the local clock is slow. Throws a RecordError if the record
   * exceeds a limit.
   */
  draft(record: NewRecord, nowMs: number, countLimit = Number.POSITIVE_INFINITY): SharedRecord {
    const { kind, key, value, expiresAtMs } = record
    const previousEntry = this.entry(kind, key)
    const counter = Math.max(
      nowMs,
      this.highestCounter + 1,
      (previousEntry?.record.counter ?? 0) + 1,
    )
    // Retain the new version for at least as long as the previous version, or for 30 days if the
    // previous version had no expiry. Otherwise a node that missed this write could resurrect the
    // previous version. A version counter is a timestamp, and a fast clock may have put the
    // previous one in the future. The 30 days then start at that timestamp, as `mayHaveBeenDeleted`
    // expects.
    const tombstoneExpiryMs = Math.max(nowMs, previousEntry?.record.counter ?? 0) + TOMBSTONE_TTL_MS
    const previousKeptUntilMs =
      previousEntry === undefined ? 0 : (previousEntry.record.keptUntilMs ?? tombstoneExpiryMs)
    const retainUntilMs = value === undefined ? tombstoneExpiryMs : expiresAtMs
    const draftedRecord = {
      ...record,
      value: value && (JSON.parse(JSON.stringify(value)) as RecordValue),
      counter,
      keptUntilMs: retainUntilMs && Math.max(retainUntilMs, previousKeptUntilMs),
    }
    this.checkLimits(draftedRecord, countLimit)
    return draftedRecord
  }

  /** Throws a RecordError if these drafts together would exceed the kind's count or size limit. */
  checkCapacity(kind: string, drafts: readonly SharedRecord[], countLimit: number): void {
    let [addedCount, addedBytes] = [0, 0]
    // Deletions are always allowed, even if the kind is full, because they free up space.
    for (const record of drafts.filter(({ value }) => value !== undefined)) {
      const previousEntry = this.entry(kind, record.key)
      if (previousEntry?.phase !== 'live') addedCount += 1
      addedBytes +=
        estimateMemoryBytes(serializeCanonical(record)) - (previousEntry?.byteLength ?? 0)
    }
    const exceedsCountLimit = addedCount > 0 && this.liveCount(kind) + addedCount > countLimit
    if (exceedsCountLimit || !this.ensureCapacity(kind, addedBytes)) {
      throw new RecordError('too-many', `the cluster has no room for another ${kind}`)
    }
  }

  /**
   * Merges records using last-writer-wins, and returns the versions that were stored. With
   * `isBounded`, new records that exceed the size limits are ignored.
   *
   * If the winning version is already purgeable but the losing version is not, the winner has not
   * reached every node, because of a wrong clock or an offline node. The winner's retention is then
   * extended so that it is replicated again.
   */
  merge(records: Iterable<SharedRecord>, nowMs: number, isBounded = true): SharedRecord[] {
    const storedRecords: SharedRecord[] = []
    for (const incomingRecord of records) {
      const existingRecord = this.latest(incomingRecord.kind, incomingRecord.key)
      if (existingRecord === undefined && isBounded && !this.hasRoomFor(incomingRecord.kind))
        continue
      const record =
        existingRecord === undefined
          ? incomingRecord
          : resolveConflict(existingRecord, incomingRecord, nowMs)
      if (record === existingRecord) continue
      this.set(createEntry(record, nowMs))
      this.onVersionStored(record, existingRecord)
      storedRecords.push(record)
    }
    return storedRecords
  }

  /**
   * Updates each record's phase for the given time and returns the records that changed phase. It
   * scans the set only when a transition is due, so it is cheap to call often.
   */
  expire(nowMs: number): SharedRecord[] {
    if (this.lastTransitionAtMs <= nowMs && nowMs < this.nextTransitionAtMs) return []
    this.lastTransitionAtMs = Number.NEGATIVE_INFINITY
    this.nextTransitionAtMs = Number.POSITIVE_INFINITY
    const changedEntries: RecordEntry[] = []
    for (const entry of this.entries()) {
      const phase = getPhase(entry.record, nowMs)
      if (phase === entry.phase) this.trackTransitions(entry)
      else changedEntries.push({ ...entry, phase })
    }
    for (const entry of changedEntries) this.set(entry)
    return changedEntries.map(({ record }) => record)
  }

  /**
   * Returns copies of the expired tombstones with their TTL extended by 30 days. Skips record kinds
   * that have reached half of their size limit.
   */
  renewTombstones(records: readonly SharedRecord[], nowMs: number): SharedRecord[] {
    const hasRoom = (kind: string) => (this.kinds.get(kind)?.byteLength ?? 0) < KIND_BYTES_MAX / 2
    return records
      .filter((record) => record.value === undefined && isPurgeable(record, nowMs))
      .flatMap((record) => (hasRoom(record.kind) ? extendRetention(record, nowMs) : []))
  }

  /**
   * Renews the TTL of a tombstone that arrives late. A node that went offline before the tombstone
   * arrived still holds the record, and needs the tombstone to last 30 days from that point.
   */
  renewIfLate(incomingRecord: SharedRecord, nowMs: number): SharedRecord {
    const existingRecord = this.latest(incomingRecord.kind, incomingRecord.key)
    const hadNoExpiry = existingRecord !== undefined && existingRecord.keptUntilMs === undefined
    const isLate =
      hadNoExpiry && isPurgeable(incomingRecord, nowMs + TOMBSTONE_TTL_MS - LATE_TOMBSTONE_MS)
    return isLate ? extendRetention(incomingRecord, nowMs) : incomingRecord
  }

  /** Removes the purgeable versions whose retention ended at or before `watermarkMs`. */
  purge(watermarkMs: number): void {
    for (const entry of this.purgeableEntries)
      if (isPurgeable(entry.record, watermarkMs)) this.remove(entry)
  }

  /** Removes a record without leaving a tombstone, so a later merge can bring it back. */
  drop({ kind, key }: SharedRecord): void {
    const entry = this.entry(kind, key)
    if (entry !== undefined) this.remove(entry)
  }

  /**
   * The digest of the record kinds in LEGACY_KINDS. It is equal on nodes that hold the same
   * versions.
   */
  get digest(): string {
    return this.combineDigests(0, BUCKETS_PER_GROUP)
  }

  /** The digest of all other record kinds, or '' if the set has no such records. */
  get nonLegacyKindsDigest(): string {
    const digest = this.combineDigests(BUCKETS_PER_GROUP, BUCKET_COUNT)
    return digest === EMPTY_DIGEST ? '' : digest
  }

  bucketDigests(): string[] {
    return Array.from(this.digests, formatDigest)
  }

  /**
   * Returns a page of records from the buckets whose digests differ from `peerDigests`. An empty
   * `peerDigests` selects all buckets. The page starts in `firstBucket`, after the ID `after`.
   * `peerNowMs` is the caller's current time.
   */
  getDiffPage(
    peerDigests: readonly unknown[],
    firstBucket = 0,
    after = '',
    peerNowMs = Infinity,
  ): RecordPage {
    const localDigests = this.bucketDigests()
    const retainedByPeer = [...this.purgeableEntries].filter(
      ({ record }) => !isPurgeable(record, peerNowMs),
    )
    const records: SharedRecord[] = []
    let byteLength = 0
    for (let bucket = Math.max(0, firstBucket); bucket < BUCKET_COUNT; bucket++) {
      const extraEntries = retainedByPeer.filter((entry) => entry.bucket === bucket)
      if (localDigests[bucket] === peerDigests[bucket] && extraEntries.length === 0) continue
      const firstId = bucket === firstBucket ? after : ''
      const entries = [...(this.buckets[bucket] ?? []), ...extraEntries].filter(
        ({ id }) => id > firstId,
      )
      for (const { id, record, byteLength: entryBytes } of entries.sort(byId)) {
        records.push(record)
        byteLength += entryBytes
        if (byteLength >= PAGE_BYTES) return { records, nextBucket: bucket, after: id }
      }
    }
    return { records }
  }

  private entry(kind: string, key: string): RecordEntry | undefined {
    return this.kinds.get(kind)?.entries.get(key)
  }

  private *entries(): Generator<RecordEntry> {
    for (const { entries } of this.kinds.values()) yield* entries.values()
  }

  /**
   * Returns whether a kind can grow by `addedBytes`, evicting its purgeable versions if necessary.
   */
  private ensureCapacity(kind: string, addedBytes: number): boolean {
    const fitsByteLimit = () =>
      (this.kinds.get(kind)?.byteLength ?? 0) + addedBytes <= KIND_BYTES_MAX
    if (addedBytes <= 0 || fitsByteLimit()) return true
    for (const entry of this.purgeableEntries) if (entry.record.kind === kind) this.remove(entry)
    return fitsByteLimit()
  }

  private checkLimits(record: SharedRecord, countLimit: number): void {
    const { kind, key, value } = record
    if (!isRecordKey(key)) throw new RecordError('invalid-key', `the id of a ${kind} is too long`)
    const valueBytes = value === undefined ? 0 : Buffer.byteLength(JSON.stringify(value))
    if (valueBytes > RECORD_BYTES_MAX) {
      const text = `the ${kind} has ${valueBytes} bytes, ${RECORD_BYTES_MAX} are allowed`
      throw new RecordError('too-large', text)
    }
    this.checkCapacity(kind, [record], countLimit)
  }

  private set(entry: RecordEntry): void {
    const { kind, key, counter } = entry.record
    const previousEntry = this.entry(kind, key)
    if (previousEntry !== undefined) this.remove(previousEntry)
    const index = this.kinds.get(kind) ?? { entries: new Map(), byteLength: 0, liveCount: 0 }
    this.kinds.set(kind, index)
    index.entries.set(key, entry)
    this.updateTotals(index, entry, 1)
    this.trackTransitions(entry)
    this.getContainer(entry).add(entry)
    if (entry.bucket < BUCKETS_PER_GROUP)
      this.highestCounter = Math.max(this.highestCounter, counter)
  }

  private remove(entry: RecordEntry): void {
    const { kind, key } = entry.record
    const index = this.kinds.get(kind) as KindIndex
    index.entries.delete(key)
    if (index.entries.size === 0) this.kinds.delete(kind)
    this.getContainer(entry).delete(entry)
    this.updateTotals(index, entry, -1)
  }

  private getContainer({ phase, bucket }: RecordEntry): Set<RecordEntry> {
    return phase === 'purgeable'
      ? this.purgeableEntries
      : (this.buckets[bucket] as Set<RecordEntry>)
  }

  private updateTotals(
    index: KindIndex,
    { byteLength, phase, bucket, hash }: RecordEntry,
    sign: 1 | -1,
  ): void {
    index.byteLength += sign * byteLength
    if (phase === 'live') index.liveCount += sign
    if (phase !== 'purgeable') this.digests[bucket] = (this.digests[bucket] as bigint) ^ hash
  }

  private trackTransitions({ record: { expiresAtMs, keptUntilMs }, phase }: RecordEntry): void {
    const phaseStartMs = { live: undefined, inactive: expiresAtMs, purgeable: keptUntilMs }[phase]
    const phaseEndMs = {
      live: expiresAtMs ?? keptUntilMs,
      inactive: keptUntilMs,
      purgeable: undefined,
    }[phase]
    this.lastTransitionAtMs = Math.max(
      this.lastTransitionAtMs,
      phaseStartMs ?? Number.NEGATIVE_INFINITY,
    )
    this.nextTransitionAtMs = Math.min(
      this.nextTransitionAtMs,
      phaseEndMs ?? Number.POSITIVE_INFINITY,
    )
  }

  private combineDigests(firstBucket: number, endBucket: number): string {
    const digests = this.digests.subarray(firstBucket, endBucket)
    return formatDigest(digests.reduce((combined, digest) => combined ^ digest))
  }
}

/** The digest of an empty set. */
export const EMPTY_DIGEST = formatDigest(0n)

function formatDigest(digest: bigint): string {
  return digest.toString(16).padStart(16, '0')
}

function createEntry(record: SharedRecord, nowMs: number): RecordEntry {
  const id = formatRecordId(record)
  const text = serializeCanonical(record)
  const firstBucket = LEGACY_KINDS.includes(record.kind) ? 0 : BUCKETS_PER_GROUP
  return {
    id,
    record,
    byteLength: estimateMemoryBytes(text),
    bucket: firstBucket + (sha256(id).readUInt8() % BUCKETS_PER_GROUP),
    hash: sha256(text).readBigUInt64BE(),
    phase: getPhase(record, nowMs),
  }
}

function getPhase(record: SharedRecord, nowMs: number): RecordPhase {
  if (isPurgeable(record, nowMs)) return 'purgeable'
  return isActive(record, nowMs) ? 'live' : 'inactive'
}

function resolveConflict(
  existingRecord: SharedRecord,
  incomingRecord: SharedRecord,
  nowMs: number,
): SharedRecord {
  const [winner, loser] = supersedes(incomingRecord, existingRecord)
    ? [incomingRecord, existingRecord]
    : [existingRecord, incomingRecord]
  return isPurgeable(winner, nowMs) && !isPurgeable(loser, nowMs)
    ? extendRetention(winner, nowMs)
    : winner
}

/**
 * Returns a copy of the version with its retention extended by the tombstone TTL. The copy wins
 * over the original in the tie-break, but loses to any later write.
 */
function extendRetention(record: SharedRecord, nowMs: number): SharedRecord {
  return { ...record, keptUntilMs: nowMs + TOMBSTONE_TTL_MS }
}

function estimateMemoryBytes(text: string): number {
  return Buffer.byteLength(text) + OVERHEAD_BYTES
}

function byId(a: RecordEntry, b: RecordEntry): number {
  return a.id < b.id ? -1 : 1
}

function isActive({ value, expiresAtMs }: SharedRecord, nowMs: number): boolean {
  return value !== undefined && (expiresAtMs ?? Number.POSITIVE_INFINITY) > nowMs
}

function isPurgeable({ keptUntilMs }: SharedRecord, nowMs: number): boolean {
  return keptUntilMs !== undefined && keptUntilMs <= nowMs
}
