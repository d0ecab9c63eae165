import type { Logger } from '#io/log/logger.ts'
import { describeError } from '#std/errors.ts'
import { CoalescedWrites, SerialQueue } from '#std/serial-queue.ts'
import type { ProblemDetails } from '../../../base/problems/problem-list.ts'
import type { History } from '../replication/history.ts'
import { type SharedRecord, type RecordParser, formatRecordId } from '../store/record.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { DiskWatchdog } from './disk-watchdog.ts'

/** The record store state that a node persists. */
export interface SavedRecords {
  /** The last time at which the node is known to have been running (Unix time in ms). */
  readonly savedAtMs: number
  readonly history: History
  readonly records: readonly SharedRecord[]
}

/** Persists records so that they survive a full cluster restart. Calls must not overlap. */
export interface RecordStorage {
  /** Identifies the storage in log messages. */
  readonly path: string
  /** Whether the storage should be compacted with `replace`, usually because its log has grown. */
  readonly needsSnapshot: boolean
  /**
   * Loads the persisted state, or resolves with undefined if there is none. Rejects if any part is
   * unreadable.
   */
  read(parse: RecordParser): Promise<SavedRecords | undefined>
  /** Appends new versions, along with the history and the current time `atMs`. */
  append(records: readonly SharedRecord[], atMs: number, history: History): Promise<void>
  /** Replaces all persisted state with a snapshot. */
  replace(content: SavedRecords): Promise<void>
  /** Rejects if the storage is not currently writable. Does not modify persisted state. */
  probe(): Promise<void>
}

interface RecordSaverOptions {
  readonly storage: RecordStorage
  readonly getContent: () => SavedRecords
  readonly getHistory: () => History
  readonly nowMs: () => number
  readonly timers: Pick<Timers, 'after'>
  readonly logger: Logger
}

const RETRY_MS = 2_000
/** How long a write or a probe may take before the disk counts as hung. */
const DISK_TIMEOUT_MS = 10_000
/**
 * The interval between disk health checks, which let an idle node report a full disk before a write
 * fails.
 */
const PROBE_INTERVAL_MS = 10_000
/**
 * How often an idle node persists the current time, so that it can measure its downtime after a
 * restart.
 */
const TIMESTAMP_INTERVAL_MS = 3_600_000

/**
 * Persists changed records, one write at a time. Changes that arrive during a write are batched
 * into the next one.
 *
 * A full, read-only or hung disk never stops the node. The saver logs the first failure, keeps the
 * unsaved versions in memory, and retries every 2 s and on each new change. If the node crashes
 * before a retry succeeds, those versions survive only on other nodes or in the database.
 */
export class RecordSaver {
  failureCount = 0
  private readonly options: RecordSaverOptions
  private readonly writes = new CoalescedWrites<boolean>()
  /** Keeps writes and probes from overlapping. */
  private readonly storageQueue = new SerialQueue()
  private readonly watchdog: DiskWatchdog
  /** The newest version of each record that has not been persisted yet. */
  private readonly unsavedRecords = new Map<string, SharedRecord>()
  private isSnapshotDue = false
  private isCompacting = false
  /** Whether a save was refused because the disk hung, and no write has started since. */
  private isRetryNeeded = false
  /** The latest sync history that is consistent with the records on disk. */
  private savedHistory: History
  /** The errors from the last write and the last probe, or undefined if they succeeded. */
  private writeError: string | undefined
  private probeError: string | undefined
  private lastAttemptAtMs: number
  /** When the last probe finished. Undefined while a probe is running. */
  private lastProbeAtMs: number | undefined

  constructor(options: RecordSaverOptions) {
    this.options = options
    this.watchdog = new DiskWatchdog(options.timers, DISK_TIMEOUT_MS)
    this.savedHistory = options.getHistory()
    this.lastAttemptAtMs = options.nowMs()
    this.lastProbeAtMs = this.lastAttemptAtMs
  }

  /** Why writes or probes are failing, if they are. */
  get error(): string | undefined {
    return this.watchdog.error ?? this.writeError ?? this.probeError
  }

  get problem(): ProblemDetails | undefined {
    const { error } = this
    return error === undefined ? undefined : createDiskProblem(this.options.storage.path, error)
  }

  get unsavedCount(): number {
    return this.unsavedRecords.size
  }

  /**
   * Resolves with whether these records and all earlier ones have been persisted. Never rejects.
   */
  async save(records: readonly SharedRecord[]): Promise<boolean> {
    for (const record of records) this.unsavedRecords.set(formatRecordId(record), record)
    const write = async () => this.useStorage(async () => this.write())
    return this.watchdog
      .guard(async () => this.writes.run(write))
      .catch((error: unknown) => {
        this.isRetryNeeded = true
        this.lastAttemptAtMs = this.options.nowMs()
        this.recordWriteResult(describeError(error))
        return false
      })
  }

  /**
   * Writes a full snapshot. This is required after dropping a record without a tombstone, which the
   * write-ahead log cannot represent.
   */
  async saveSnapshot(): Promise<boolean> {
    this.isSnapshotDue = true
    return this.save([])
  }

  /** Starts any work that is due: a probe, a retry, a compaction or the hourly timestamp update. */
  tick(): void {
    const { storage, nowMs } = this.options
    const probeIntervalMs = this.probeError === undefined ? PROBE_INTERVAL_MS : RETRY_MS
    if (Math.abs(nowMs() - (this.lastProbeAtMs ?? nowMs())) >= probeIntervalMs) void this.probe()
    const sinceAttemptMs = Math.abs(nowMs() - this.lastAttemptAtMs)
    if (sinceAttemptMs < RETRY_MS && this.isFailing) return
    if (storage.needsSnapshot) void this.compact()
    else if (this.isFailing || this.isRetryNeeded || sinceAttemptMs >= TIMESTAMP_INTERVAL_MS)
      void this.save([])
  }

  private get isFailing(): boolean {
    return this.writeError !== undefined
  }

  private async useStorage<Result>(operation: () => Promise<Result>): Promise<Result> {
    return this.storageQueue.run(async () => this.watchdog.watch(operation()))
  }

  private async probe(): Promise<void> {
    const { storage, nowMs } = this.options
    this.lastProbeAtMs = undefined
    this.probeError = await captureError(this.useStorage(async () => storage.probe()))
    this.lastProbeAtMs = nowMs()
  }

  private async compact(): Promise<void> {
    if (this.isCompacting) return
    this.isCompacting = true
    await this.saveSnapshot()
    this.isCompacting = false
  }

  private async write(): Promise<boolean> {
    const { storage, getContent, getHistory, nowMs } = this.options
    const records = [...this.unsavedRecords.values()]
    let { isSnapshotDue } = this
    this.isSnapshotDue = false
    this.isRetryNeeded = false
    this.lastAttemptAtMs = nowMs()
    // Append to the log even if a snapshot follows, because a nearly full disk may have room for
    // the append but not for the snapshot. While a snapshot is due, append the old sync history.
    // Dropped records stay on disk until the snapshot, and the new history would mark them as up to
    // date.
    if (!isSnapshotDue) this.savedHistory = getHistory()
    const appendError = await captureError(storage.append(records, nowMs(), this.savedHistory))
    isSnapshotDue ||= appendError !== undefined && storage.needsSnapshot
    const replaceError = isSnapshotDue
      ? await captureError(storage.replace(getContent()))
      : appendError
    if (isSnapshotDue && replaceError !== undefined) this.isSnapshotDue = true
    this.recordWriteResult(replaceError)
    if (appendError !== undefined && replaceError !== undefined) return false
    for (const record of records) {
      if (this.unsavedRecords.get(formatRecordId(record)) === record)
        this.unsavedRecords.delete(formatRecordId(record))
    }
    return true
  }

  private recordWriteResult(reason: string | undefined): void {
    const { storage, logger } = this.options
    const { path } = storage
    if (reason !== undefined) this.failureCount += 1
    if (reason !== undefined && !this.isFailing) {
      logger.error('failed to persist replicated records', { path, reason })
    } else if (reason === undefined && this.isFailing) {
      logger.info('persisting replicated records succeeded again', { path })
    }
    this.writeError = reason
  }
}

export function createDiskProblem(path: string, reason: string): ProblemDetails {
  return {
    code: 'disk-unwritable',
    text: `failed to persist changes to ${path}: ${reason}`,
    remedy: 'free up disk space for state_dir, make the directory writable, or repair its disk',
  }
}

async function captureError(write: Promise<void>): Promise<string | undefined> {
  return write.then(() => undefined, describeError)
}
