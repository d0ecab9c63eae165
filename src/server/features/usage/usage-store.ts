import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '#io/log/logger.ts'
import { describeError, errorCode } from '#std/errors.ts'
import { StateFile } from '../../state/records/disk/state-file.ts'
import { HOUR_MS, parseBucket, computeWeight, type BucketJson } from './usage-bucket.ts'

/** How long usage data is retained. */
export const RETENTION_MS = 14 * 24 * HOUR_MS

/** The memory limit for all usage buckets. Above this limit, the oldest buckets are evicted. */
const BYTES_MAX = 64 * 1_024 * 1_024

/** The maximum size of one RPC batch. A bucket larger than this is sent on its own. */
const BATCH_BYTES = 1_024 * 1_024

/**
 * A bucket ID consists of its hour in UTC and a random ID of the process that recorded it:
 * `2026-07-01T12.0123456789abcdef`. IDs therefore sort by time, and can be compared with the result
 * of `formatHour`.
 */
const BUCKET_ID = /^\d{4}-\d\d-\d\dT\d\d\.[0-9a-f]{16}$/
const ISO_HOUR_STRING_LENGTH = '2026-07-01T12'.length
const FILE_EXTENSION = '.json'

/** The metadata of one copy of a bucket, which is enough to tell which of two copies is newer. */
export interface BucketEntry extends Pick<BucketJson, 'nodeId' | 'openAtMs'> {
  readonly id: string
  /** The sum of all counts in the bucket, which acts as its version number. */
  readonly weight: number
}

export type BucketWithId = readonly [id: string, bucket: BucketJson]

/**
 * Whether `copy` is a newer snapshot of a usage bucket than `other`. The higher total count
 * (`weight`) wins, and then the later snapshot time. A final snapshot is later than any other.
 * Always true if `other` is undefined.
 */
export function isNewer(copy: BucketEntry, other: BucketEntry | undefined): boolean {
  if (copy.weight !== other?.weight) return copy.weight > (other?.weight ?? -1)
  return (copy.openAtMs ?? Infinity) > (other.openAtMs ?? Infinity)
}

/** Returns the start of a bucket's hour, or NaN for a malformed ID. */
export function parseHourMs(id: string): number {
  return Date.parse(`${id.slice(0, ISO_HOUR_STRING_LENGTH)}:00:00Z`)
}

interface StoredBucket extends BucketEntry {
  readonly sinceMs: number
  /**
   * The serialized bucket. A Buffer is smaller than the parsed objects, and the garbage collector
   * does not scan it.
   */
  readonly json: Buffer
}

interface UsageStoreOptions {
  /** The directory for bucket files, or '' to keep them in memory only. */
  readonly directory: string
  readonly logger: Logger
  readonly bytesMax?: number
}

/**
 * Stores a node's buckets for the last two weeks: its own, and replicas of other nodes' buckets.
 * All are kept in memory. If a directory is set, `save` also writes each bucket to its own file.
 */
export class UsageStore {
  private readonly options: UsageStoreOptions
  private readonly buckets = new Map<string, StoredBucket>()
  private readonly files = new Map<string, StateFile>()
  private bytes = 0
  /** The ID of the most recently evicted bucket. */
  private lastEvictedId = ''

  constructor(options: UsageStoreOptions) {
    this.options = options
  }

  static makeId({ sinceMs }: BucketJson, processId: string): string {
    return `${formatHour(sinceMs)}.${processId}`
  }

  /** Whether the buckets are persisted to disk. */
  get isDurable(): boolean {
    return this.options.directory !== ''
  }

  /** When the oldest bucket started, as Unix time in ms. Infinity if there are no buckets. */
  get sinceMs(): number {
    return Math.min(...Array.from(this.buckets.values(), ({ sinceMs }) => sinceMs))
  }

  /**
   * Lists the buckets whose hours overlap the range from `fromMs` (inclusive) to `toMs`
   * (exclusive).
   */
  entries(fromMs: number, toMs: number): BucketEntry[] {
    const [firstHour, endHour] = [formatHour(fromMs), formatHour(toMs + HOUR_MS - 1)]
    return Array.from(this.buckets.values())
      .filter(({ id }) => id >= firstHour && id.slice(0, ISO_HOUR_STRING_LENGTH) < endHour)
      .map(({ id, weight, nodeId, openAtMs }) => ({ id, weight, nodeId, openAtMs }))
  }

  /**
   * Returns the IDs of the buckets in this period that are missing from `remoteEntries` or are
   * newer than the remote copy.
   */
  findNewerBuckets(remoteEntries: readonly BucketEntry[], fromMs: number, toMs: number): string[] {
    const remoteEntriesById = new Map(remoteEntries.map((entry) => [entry.id, entry]))
    const newerEntries = this.entries(fromMs, toMs).filter((entry) =>
      isNewer(entry, remoteEntriesById.get(entry.id)),
    )
    return newerEntries.map(({ id }) => id)
  }

  /**
   * Whether a copy is worth fetching: it must be newer than the local copy, and its time-ordered ID
   * must sort after that of the last evicted bucket. Without the second check, a full store would
   * keep fetching and evicting the same buckets.
   */
  shouldFetch(copy: BucketEntry): boolean {
    return copy.id > this.lastEvictedId && isNewer(copy, this.buckets.get(copy.id))
  }

  get(id: string): BucketJson | undefined {
    const storedBucket = this.buckets.get(id)
    return storedBucket === undefined
      ? undefined
      : (JSON.parse(storedBucket.json.toString()) as BucketJson)
  }

  /** Yields the buckets with these IDs in RPC-sized batches. Unknown IDs are skipped. */
  *batches(ids: readonly string[]): Generator<BucketWithId[]> {
    let batch: BucketWithId[] = []
    let bytes = 0
    for (const id of ids) {
      const bucket = this.get(id)
      if (bucket === undefined) continue
      const length = this.buckets.get(id)?.json.length ?? 0
      if (batch.length > 0 && bytes + length > BATCH_BYTES) {
        yield batch
        ;[batch, bytes] = [[], 0]
      }
      batch.push([id, bucket])
      bytes += length
    }
    if (batch.length > 0) yield batch
  }

  /**
   * Stores a bucket in memory if it is newer than the local copy. Throws if the ID is malformed.
   */
  put(id: string, bucket: BucketJson): void {
    if (!BUCKET_ID.test(id)) throw new Error(`invalid usage bucket ID ${id}`)
    const { sinceMs, nodeId, openAtMs } = bucket
    const entry = { id, weight: computeWeight(bucket), nodeId, openAtMs }
    const previousBucket = this.buckets.get(id)
    if (!isNewer(entry, previousBucket)) return
    const json = Buffer.from(JSON.stringify(bucket))
    this.buckets.set(id, { ...entry, sinceMs, json })
    this.bytes += json.length - (previousBucket?.json.length ?? 0)
  }

  /**
   * Writes a bucket to its file. Never rejects: a failure is logged, and the bucket stays in
   * memory.
   */
  async save(id: string): Promise<void> {
    const { directory, logger } = this.options
    const bucket = this.isDurable ? this.get(id) : undefined
    if (bucket === undefined) return
    const path = join(directory, id + FILE_EXTENSION)
    const file = this.files.get(id) ?? new StateFile(path)
    this.files.set(id, file)
    try {
      await file.write(() => this.get(id) ?? bucket)
    } catch (error) {
      logger.error('failed to save usage data', { path, reason: describeError(error) })
    }
  }

  /**
   * Loads the bucket files. An unreadable file is logged and skipped, because usage data must not
   * stop a node from serving. Rejects if the directory is unusable, or if a newer release wrote a
   * file.
   */
  async load(): Promise<void> {
    const { directory, logger } = this.options
    if (!this.isDurable) return
    await mkdir(directory, { recursive: true, mode: 0o700 })
    for (const name of await readdir(directory)) {
      const id = name.slice(0, -FILE_EXTENSION.length)
      if (!name.endsWith(FILE_EXTENSION) || !BUCKET_ID.test(id)) continue
      const path = join(directory, name)
      try {
        this.put(id, await readBucket(new StateFile(path)))
      } catch (error) {
        if (errorCode(error) === 'newer-format') throw error
        logger.error('usage not read', { path, reason: describeError(error) })
      }
    }
  }

  /**
   * Drops buckets older than two weeks, then the oldest ones while over the memory limit. Never
   * rejects.
   */
  async evict(nowMs: number): Promise<void> {
    const { bytesMax = BYTES_MAX, directory, logger } = this.options
    const oldestHour = formatHour(nowMs - RETENTION_MS)
    for (const id of [...this.buckets.keys()].toSorted()) {
      const isTooOld = id < oldestHour
      if (!isTooOld && this.bytes <= bytesMax) return
      if (!isTooOld) logger.warn('usage data evicted early: memory limit exceeded', { bucket: id })
      this.bytes -= this.buckets.get(id)?.json.length ?? 0
      this.buckets.delete(id)
      this.files.delete(id)
      this.lastEvictedId = id
      if (!this.isDurable) continue
      const path = join(directory, id + FILE_EXTENSION)
      // A file that cannot be removed is loaded and evicted again after the next restart.
      await rm(path, { force: true }).catch((error: unknown) => {
        logger.error('failed to delete expired usage data', { path, reason: describeError(error) })
      })
    }
  }
}

async function readBucket(file: StateFile): Promise<BucketJson> {
  const bucket = parseBucket(await file.read())
  if (bucket !== undefined) return bucket
  throw file.createCorruptionError('the file does not contain a usage bucket')
}

/**
 * Formats the hour in UTC, as in `2026-07-01T12`. These strings sort by time and are valid in file
 * names.
 */
export function formatHour(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, ISO_HOUR_STRING_LENGTH)
}
