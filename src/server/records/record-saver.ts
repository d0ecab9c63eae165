import type { Logger } from '../../log/logger.ts'
import { describeError } from '../../std/errors.ts'
import { CoalescedWrites, SerialQueue } from '../../std/serial-queue.ts'
import type { Fault } from '../problems/problem-list.ts'
import type { History } from './history.ts'
import { type SharedRecord, type RecordParser, idOf } from './record.ts'

/** Everything that a node saves about its records. */
export interface SavedRecords {
  /** The last time at which the node is known to have run, in milliseconds since 1970. */
  readonly savedAtMs: number
  readonly history: History
  readonly records: readonly SharedRecord[]
}

/** Stores records so that they survive a stop of all nodes. Calls must not overlap. */
export interface RecordStorage {
  /** Names the storage in log messages. */
  readonly path: string
  /** Whether the storage should be rewritten with `replace`, usually because its log is long. */
  readonly needsSnapshot: boolean
  /** Resolves with undefined if nothing was saved yet. Rejects if any part cannot be read. */
  read(parse: RecordParser): Promise<SavedRecords | undefined>
  /** Adds new versions, and notes the history and that the node ran at `atMs`. */
  append(records: readonly SharedRecord[], atMs: number, history: History): Promise<void>
  /** Replaces everything that was saved with a snapshot. */
  replace(content: SavedRecords): Promise<void>
  /** Rejects if the storage could not take a write now. It changes nothing that was saved. */
  probe(): Promise<void>
}

interface RecordSaverOptions {
  readonly storage: RecordStorage
  readonly content: () => SavedRecords
  readonly history: () => History
  readonly nowMs: () => number
  readonly logger: Logger
}

const RETRY_MS = 2_000
/** How often the storage is probed, so that an idle node reports a full disk before a write. */
const PROBE_MS = 10_000
/** How often an idle node saves the time, so that a restart can tell how long it was stopped. */
const ALIVE_MS = 3_600_000

/**
 * Writes changed records to the storage, one write at a time. Changes that arrive during a write
 * are batched into the next one.
 *
 * A full or read-only disk never stops the node. The saver logs the first failure, keeps the
 * unsaved versions in memory, and retries every 2 s and with each new change. If the node crashes
 * before a retry succeeds, those versions survive only on other nodes or in the database.
 */
export class RecordSaver {
  failureCount = 0
  private readonly options: RecordSaverOptions
  private readonly writes = new CoalescedWrites<boolean>()
  /** Keeps writes and probes from overlapping. */
  private readonly calls = new SerialQueue()
  /** The newest version of each record that the storage lacks. */
  private readonly unsaved = new Map<string, SharedRecord>()
  private isSnapshotDue = false
  private isCompacting = false
  /** The last one that fits the records in the storage. */
  private savedHistory: History
  /** Why the last write and the last probe failed; undefined if they succeeded. */
  private writeError: string | undefined
  private probeError: string | undefined
  private triedMs: number
  /** Undefined while a probe is running. */
  private probedMs: number | undefined

  constructor(options: RecordSaverOptions) {
    this.options = options
    this.savedHistory = options.history()
    this.triedMs = options.nowMs()
    this.probedMs = this.triedMs
  }

  /** Set while writes or probes fail. */
  get fault(): Fault | undefined {
    const reason = this.writeError ?? this.probeError
    if (reason === undefined) return undefined
    return {
      code: 'disk-unwritable',
      text: `changes cannot be saved in ${this.options.storage.path}: ${reason}`,
      remedy: 'free space on the disk of state_dir, or make it writable',
    }
  }

  get unsavedCount(): number {
    return this.unsaved.size
  }

  /** Resolves with whether these records, and all earlier ones, are saved. Never rejects. */
  async save(records: readonly SharedRecord[]): Promise<boolean> {
    for (const record of records) this.unsaved.set(idOf(record), record)
    return this.writes.run(async () => this.calls.run(async () => this.write()))
  }

  /** Writes a snapshot. A log cannot express that a record was dropped. */
  async saveAll(): Promise<boolean> {
    this.isSnapshotDue = true
    return this.save([])
  }

  /** Starts what is due: a probe, a retry, a compaction, or the hourly note that the node runs. */
  tick(): void {
    const { storage, nowMs } = this.options
    const pauseMs = this.probeError === undefined ? PROBE_MS : RETRY_MS
    if (Math.abs(nowMs() - (this.probedMs ?? nowMs())) >= pauseMs) void this.probe()
    const waitedMs = Math.abs(nowMs() - this.triedMs)
    if (waitedMs < RETRY_MS && this.isFailing) return
    if (storage.needsSnapshot) void this.compact()
    else if (this.isFailing || waitedMs >= ALIVE_MS) void this.save([])
  }

  private get isFailing(): boolean {
    return this.writeError !== undefined
  }

  private async probe(): Promise<void> {
    const { storage, nowMs } = this.options
    this.probedMs = undefined
    this.probeError = await failureOf(this.calls.run(async () => storage.probe()))
    this.probedMs = nowMs()
  }

  private async compact(): Promise<void> {
    if (this.isCompacting) return
    this.isCompacting = true
    await this.saveAll()
    this.isCompacting = false
  }

  private async write(): Promise<boolean> {
    const { storage, content, history, nowMs } = this.options
    const records = [...this.unsaved.values()]
    let { isSnapshotDue } = this
    this.isSnapshotDue = false
    this.triedMs = nowMs()
    // Append even if a snapshot follows: a disk without room for a second copy of all records may
    // still have room for these. The new history must wait, as it would vouch for dropped records.
    if (!isSnapshotDue) this.savedHistory = history()
    const appendError = await failureOf(storage.append(records, nowMs(), this.savedHistory))
    isSnapshotDue ||= appendError !== undefined && storage.needsSnapshot
    const replaceError = isSnapshotDue ? await failureOf(storage.replace(content())) : appendError
    if (isSnapshotDue && replaceError !== undefined) this.isSnapshotDue = true
    this.report(replaceError)
    if (appendError !== undefined && replaceError !== undefined) return false
    for (const record of records) {
      if (this.unsaved.get(idOf(record)) === record) this.unsaved.delete(idOf(record))
    }
    return true
  }

  private report(reason: string | undefined): void {
    const { storage, logger } = this.options
    const { path } = storage
    if (reason !== undefined) this.failureCount += 1
    if (reason !== undefined && !this.isFailing) {
      logger.error('shared records not saved', { path, reason })
    } else if (reason === undefined && this.isFailing) {
      logger.info('shared records saved again', { path })
    }
    this.writeError = reason
  }
}

async function failureOf(write: Promise<void>): Promise<string | undefined> {
  return write.then(() => undefined, describeError)
}
