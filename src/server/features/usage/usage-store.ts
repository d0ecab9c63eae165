import { mkdir, readdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Logger } from '../../../log/logger.ts'
import { describeError, errorCode } from '../../../std/errors.ts'
import { StateFile } from '../../records/state-file.ts'
import { HOUR_MS, parseBucket, weightOf, type BucketJson } from './usage-bucket.ts'

/** How long usage is kept. */
export const KEPT_MS = 14 * 24 * HOUR_MS

/** The buckets of all these hours take no more memory; beyond it, the oldest ones go first. */
const BYTES_MAX = 64 * 1_024 * 1_024

/** The hour in UTC and the process that counted: `2026-07-01T12.0123456789abcdef`. */
const BUCKET_ID = /^\d{4}-\d\d-\d\dT\d\d\.[0-9a-f]{16}$/
const HOUR_LENGTH = '2026-07-01T12'.length
const FILE_END = '.json'

/** A bucket that a node has. */
export interface BucketEntry extends Pick<BucketJson, 'nodeId' | 'openAtMs'> {
  readonly id: string
  readonly weight: number
}

export type SentBucket = readonly [id: string, bucket: BucketJson]

/** Of two copies, the newer one has counted more, or as much for longer. */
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
  /** As JSON: it takes less memory, and none that the garbage collector has to look at. */
  readonly json: Buffer
}

export interface UsageStoreOptions {
  /** A folder for the buckets; '' for memory only. */
  readonly folder: string
  readonly logger: Logger
  readonly bytesMax?: number
}

/** The buckets of the last two weeks, those of this process and those of others that it keeps. */
export class UsageStore {
  private readonly options: UsageStoreOptions
  private readonly buckets = new Map<string, HeldBucket>()
  private readonly files = new Map<string, StateFile>()
  private bytes = 0
  /** The last bucket that was dropped. */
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

  /** Since when there are counts: milliseconds since 1970. */
  get sinceMs(): number {
    return Math.min(...Array.from(this.buckets.values(), ({ sinceMs }) => sinceMs))
  }

  /** The buckets of the hours from `fromMs` to before `toMs`. */
  entries(fromMs: number, toMs: number): BucketEntry[] {
    const [first, end] = [hourOf(fromMs), hourOf(toMs + HOUR_MS - 1)]
    return Array.from(this.buckets.values())
      .filter(({ id }) => id >= first && id.slice(0, HOUR_LENGTH) < end)
      .map(({ id, weight, nodeId, openAtMs }) => ({ id, weight, nodeId, openAtMs }))
  }

  /** Whether a copy would stay: it is newer than the one here, and than all that was dropped. */
  wants(copy: BucketEntry): boolean {
    return copy.id > this.droppedId && isNewer(copy, this.buckets.get(copy.id))
  }

  get(id: string): BucketJson | undefined {
    const held = this.buckets.get(id)
    return held === undefined ? undefined : (JSON.parse(held.json.toString()) as BucketJson)
  }

  /** The buckets in parts of about so many bytes, at least one bucket in each. */
  *batches(entries: Iterable<Pick<BucketEntry, 'id'>>, bytesMax: number): Generator<SentBucket[]> {
    let batch: SentBucket[] = []
    let bytes = 0
    for (const { id } of entries) {
      const bucket = this.get(id)
      if (bucket === undefined) continue
      const length = this.buckets.get(id)?.json.length ?? 0
      if (batch.length > 0 && bytes + length > bytesMax) {
        yield batch
        ;[batch, bytes] = [[], 0]
      }
      batch.push([id, bucket])
      bytes += length
    }
    if (batch.length > 0) yield batch
  }

  /** Keeps a bucket in memory, unless there is a newer copy. Throws for an id of another form. */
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

  /** Writes a bucket to its file. Never rejects: what stays in memory is logged. */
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
   * Reads the files. One that cannot be read stays where it is, and is logged: counts must not keep
   * a node from serving. Rejects with a StateFileError for a file of a later release.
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

  /** Drops buckets that are too old, and the oldest of too many. Never rejects. */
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
      // A file that stays is read at the next start, and removed then.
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

/** `2026-07-01T12`: in the order of time, and a name for files. */
export function hourOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, HOUR_LENGTH)
}
