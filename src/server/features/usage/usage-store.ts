import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '../../../log/logger.ts'
import { describeError, errorCode } from '../../../std/errors.ts'
import { StateFile } from '../../records/state-file.ts'
import { HOUR_MS, parseBucket, weightOf, type BucketJson } from './usage-bucket.ts'

/** How long usage is kept. */
export const KEPT_MS = 14 * 24 * HOUR_MS

/** The memory for all buckets. Beyond it, `forget` drops the oldest ones. */
const BYTES_MAX = 64 * 1_024 * 1_024

/** How many bytes of buckets go into one call. A larger bucket goes alone. */
const BATCH_BYTES = 1_024 * 1_024

/**
 * A bucket's id is its hour in UTC and a random id of the process that counted:
 * `2026-07-01T12.0123456789abcdef`. So ids sort by time, and can be compared with `hourOf`.
 */
const BUCKET_ID = /^\d{4}-\d\d-\d\dT\d\d\.[0-9a-f]{16}$/
const HOUR_LENGTH = '2026-07-01T12'.length
const FILE_END = '.json'

/** Describes a copy of a bucket without its counts. That is enough to tell which copy is newer. */
export interface BucketEntry extends Pick<BucketJson, 'nodeId' | 'openAtMs'> {
  readonly id: string
  /** See `weightOf`. */
  readonly weight: number
}

export type SentBucket = readonly [id: string, bucket: BucketJson]

/**
 * Whether `copy` is newer: it has a higher weight, or the same weight and was made later. A final
 * copy is later than any open one, and any copy is newer than none.
 */
export function isNewer(copy: BucketEntry, than: BucketEntry | undefined): boolean {
  if (copy.weight !== than?.weight) return copy.weight > (than?.weight ?? -1)
  return (copy.openAtMs ?? Infinity) > (than.openAtMs ?? Infinity)
}

/** When the hour of a bucket began; NaN for an id of another form. */
export function hourMsOf(id: string): number {
  return Date.parse(`${id.slice(0, HOUR_LENGTH)}:00:00Z`)
}

interface HeldBucket extends BucketEntry {
  readonly sinceMs: number
  /** The bucket as JSON. A Buffer is smaller than objects, and the garbage collector skips it. */
  readonly json: Buffer
}

interface UsageStoreOptions {
  /** A folder for the buckets; '' for memory only. */
  readonly folder: string
  readonly logger: Logger
  readonly bytesMax?: number
}

/**
 * The buckets that a node has of the last two weeks: its own, and copies of other nodes' buckets.
 * All are in memory. With a folder, `save` also writes a bucket to a file of its own.
 */
export class UsageStore {
  private readonly options: UsageStoreOptions
  private readonly buckets = new Map<string, HeldBucket>()
  private readonly files = new Map<string, StateFile>()
  private bytes = 0
  /** The id of the bucket that `forget` dropped last. */
  private droppedId = ''

  constructor(options: UsageStoreOptions) {
    this.options = options
  }

  static idOf({ sinceMs }: BucketJson, processId: string): string {
    return `${hourOf(sinceMs)}.${processId}`
  }

  /** Whether the buckets outlive the process. */
  get isDurable(): boolean {
    return this.options.folder !== ''
  }

  /** When the oldest bucket began, in milliseconds since 1970; Infinity without buckets. */
  get sinceMs(): number {
    return Math.min(...Array.from(this.buckets.values(), ({ sinceMs }) => sinceMs))
  }

  /** The buckets whose hours overlap the time from `fromMs` to just before `toMs`. */
  entries(fromMs: number, toMs: number): BucketEntry[] {
    const [first, end] = [hourOf(fromMs), hourOf(toMs + HOUR_MS - 1)]
    return Array.from(this.buckets.values())
      .filter(({ id }) => id >= first && id.slice(0, HOUR_LENGTH) < end)
      .map(({ id, weight, nodeId, openAtMs }) => ({ id, weight, nodeId, openAtMs }))
  }

  /** The ids of the buckets of these hours that `others` lacks, or has older copies of. */
  newerThan(others: readonly BucketEntry[], fromMs: number, toMs: number): string[] {
    const theirs = new Map(others.map((entry) => [entry.id, entry]))
    const newer = this.entries(fromMs, toMs).filter((entry) => isNewer(entry, theirs.get(entry.id)))
    return newer.map(({ id }) => id)
  }

  /**
   * Whether a copy is worth fetching: it is newer than the one here, and not as old as the buckets
   * that were dropped. Without the second check, a full store would fetch and drop them in turn.
   */
  wants(copy: BucketEntry): boolean {
    return copy.id > this.droppedId && isNewer(copy, this.buckets.get(copy.id))
  }

  get(id: string): BucketJson | undefined {
    const held = this.buckets.get(id)
    return held === undefined ? undefined : (JSON.parse(held.json.toString()) as BucketJson)
  }

  /** Yields the buckets with these ids in batches, one for each call. Unknown ids are skipped. */
  *batches(ids: readonly string[]): Generator<SentBucket[]> {
    let batch: SentBucket[] = []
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

  /** Keeps a bucket in memory if it is newer than the copy here. Throws for a malformed id. */
  hold(id: string, bucket: BucketJson): void {
    if (!BUCKET_ID.test(id)) throw new Error(`no bucket of usage has the id ${id}`)
    const { sinceMs, nodeId, openAtMs } = bucket
    const entry = { id, weight: weightOf(bucket), nodeId, openAtMs }
    const last = this.buckets.get(id)
    if (!isNewer(entry, last)) return
    const json = Buffer.from(JSON.stringify(bucket))
    this.buckets.set(id, { ...entry, sinceMs, json })
    this.bytes += json.length - (last?.json.length ?? 0)
  }

  /**
   * Writes a bucket to its file. Never rejects: a failure is logged, and memory keeps the bucket.
   */
  async save(id: string): Promise<void> {
    const { folder, logger } = this.options
    const bucket = this.isDurable ? this.get(id) : undefined
    if (bucket === undefined) return
    const path = join(folder, id + FILE_END)
    const file = this.files.get(id) ?? new StateFile(path)
    this.files.set(id, file)
    try {
      await file.write(() => this.get(id) ?? bucket)
    } catch (error) {
      logger.error('usage not saved', { path, reason: describeError(error) })
    }
  }

  /**
   * Reads the files. An unreadable file is logged and left alone, because usage must not keep a
   * node from serving. Rejects if the folder cannot be used, or for a file of a later release.
   */
  async load(): Promise<void> {
    const { folder, logger } = this.options
    if (!this.isDurable) return
    await mkdir(folder, { recursive: true, mode: 0o700 })
    for (const name of await readdir(folder)) {
      const id = name.slice(0, -FILE_END.length)
      if (!name.endsWith(FILE_END) || !BUCKET_ID.test(id)) continue
      const path = join(folder, name)
      try {
        this.hold(id, await readBucket(new StateFile(path)))
      } catch (error) {
        if (errorCode(error) === 'newer-format') throw error
        logger.error('usage not read', { path, reason: describeError(error) })
      }
    }
  }

  /** Drops buckets after two weeks, and the oldest ones while memory is exceeded. Never rejects. */
  async forget(nowMs: number): Promise<void> {
    const { bytesMax = BYTES_MAX, folder, logger } = this.options
    const oldest = hourOf(nowMs - KEPT_MS)
    for (const id of [...this.buckets.keys()].toSorted()) {
      const isTooOld = id < oldest
      if (!isTooOld && this.bytes <= bytesMax) return
      if (!isTooOld) logger.warn('usage dropped before its time: too much of it', { bucket: id })
      this.bytes -= this.buckets.get(id)?.json.length ?? 0
      this.buckets.delete(id)
      this.files.delete(id)
      this.droppedId = id
      if (!this.isDurable) continue
      const path = join(folder, id + FILE_END)
      // A file that cannot be removed is read again at the next start, and dropped again.
      await rm(path, { force: true }).catch((error: unknown) => {
        logger.error('old usage not removed', { path, reason: describeError(error) })
      })
    }
  }
}

async function readBucket(file: StateFile): Promise<BucketJson> {
  const bucket = parseBucket(await file.read())
  if (bucket !== undefined) return bucket
  throw file.damaged('it is not a bucket of usage')
}

/** The hour in UTC, as `2026-07-01T12`. Such texts sort by time and are valid in file names. */
export function hourOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, HOUR_LENGTH)
}
