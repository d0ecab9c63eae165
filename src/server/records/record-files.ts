import { open, rm, stat } from 'node:fs/promises'
import { constants } from 'node:fs'
import { join } from 'node:path'
import type { Logger } from '../../log/logger.ts'
import { jsonOf, shaped } from '../../std/shape.ts'
import { parseHistory } from './history.ts'
import type { RecordStorage, SavedRecords } from './record-saver.ts'
import { DELETIONS_KEPT_MS } from './record-set.ts'
import type { RecordParser, SharedRecord } from './record.ts'
import { StateFile, OWNER_ONLY, syncFolderOf } from './state-file.ts'

/** A log of up to this size is not compacted, however small the snapshot is. */
const LOG_BYTES_MIN = 1024 * 1024

const parseEntry = shaped({ atMs: 'integer', records: 'list' })

/**
 * Stores the records in two files of `state_dir`:
 *
 *     records.json   a snapshot of all records; 0.2.0 can read it too
 *     records.log    one line of JSON for each write since then; a clean stop removes it
 *
 * Both methods that write resolve only after the data has been synced to the disk. A crash during
 * `append` can leave a torn last line, which `read` drops: that write was never reported as saved.
 * A crash during `replace` can leave the old log beside the new snapshot. That is harmless, because
 * the records of both files are merged by version. After a full disk, the next `append` cuts off
 * the partial line.
 *
 * Any other damage makes `read` reject. A node that started without one of its records might admit
 * a revoked token, and its next snapshot would erase the record for good.
 *
 * Call `replace` before the first `append`, which would otherwise overwrite the existing log.
 */
export class RecordFiles implements RecordStorage {
  readonly path: string
  private readonly snapshot: StateFile
  private readonly logPath: string
  private readonly logger: Logger
  /** The length of the log's complete lines. After a failed write the file may be longer. */
  private logBytes = 0
  private snapshotBytes = 0
  /** Whether another program has truncated or removed the log. Only a snapshot repairs that. */
  private isCut = false

  constructor(folder: string, logger: Logger) {
    this.path = join(folder, 'records.json')
    this.logPath = join(folder, 'records.log')
    this.snapshot = new StateFile(this.path)
    this.logger = logger
  }

  /**
   * A snapshot is due when the log has outgrown the last one. This keeps the cost of snapshots in
   * proportion to the bytes that were appended, however many records there are.
   */
  get needsSnapshot(): boolean {
    return this.isCut || this.logBytes > Math.max(LOG_BYTES_MIN, this.snapshotBytes)
  }

  /** Rejects with a StateFileError. */
  async read(parse: RecordParser): Promise<SavedRecords | undefined> {
    const saved = await this.readSnapshot(parse)
    const logged = await this.readLog(parse)
    const loggedAtMs = logged.at(-1)?.atMs
    if (loggedAtMs === undefined) return saved
    if (saved !== undefined && saved.savedAtMs - loggedAtMs > DELETIONS_KEPT_MS) {
      // Only 0.2.0 writes a snapshot and leaves the log in place. It has run for so long that it
      // may have forgotten deletions, and the log would bring those records back.
      this.logger.warn('log of records ignored: far older than the snapshot', {
        path: this.logPath,
      })
      return saved
    }
    return {
      savedAtMs: Math.max(loggedAtMs, saved?.savedAtMs ?? 0),
      // A log without its snapshot is only a part of the set, so it must not count as a witness.
      history: saved?.history ?? { sinceMs: loggedAtMs },
      records: [saved?.records ?? [], ...logged.map(({ records }) => records)].flat(),
    }
  }

  async append(records: readonly SharedRecord[], atMs: number): Promise<void> {
    const line = Buffer.from(`${JSON.stringify({ atMs, records })}\n`)
    const file = await open(this.logPath, constants.O_WRONLY | constants.O_CREAT, OWNER_ONLY.file)
    try {
      if ((await file.stat()).size < this.logBytes) {
        this.isCut = true
        this.logBytes = 0
      }
      await file.truncate(this.logBytes)
      const { bytesWritten } = await file.write(line, 0, line.length, this.logBytes)
      if (bytesWritten < line.length) throw new Error('no space left on the device')
      await file.datasync()
    } finally {
      await file.close()
    }
    if (this.logBytes === 0) await syncFolderOf(this.logPath)
    this.logBytes += line.length
  }

  async replace(content: SavedRecords): Promise<void> {
    await this.snapshot.write(() => content)
    await rm(this.logPath, { force: true })
    this.logBytes = 0
    this.isCut = false
    this.snapshotBytes = (await stat(this.path)).size
  }

  private async readSnapshot(parse: RecordParser): Promise<SavedRecords | undefined> {
    const content = await this.snapshot.read()
    if (content === undefined) return undefined
    const { savedAtMs, history, records } = content
    if (!Array.isArray(records)) throw this.snapshot.damaged('it has no list of records')
    if (typeof savedAtMs !== 'number') throw this.snapshot.damaged('it has no time savedAtMs')
    const parsed = records.map((written, index) => {
      const record = parse(written)
      if (record !== undefined) return record
      throw this.snapshot.damaged(`record ${index + 1} of ${records.length} is damaged`)
    })
    return { savedAtMs, history: parseHistory(history) ?? { sinceMs: 0 }, records: parsed }
  }

  private async readLog(parse: RecordParser): Promise<LogEntry[]> {
    const log = new StateFile(this.logPath)
    const lines = ((await log.readText()) ?? '').split('\n').filter((line) => line !== '')
    return lines.flatMap((line, index) => {
      const json = jsonOf(line)
      if (json === undefined && index === lines.length - 1) {
        this.logger.warn('torn last entry of the log of records dropped', { path: this.logPath })
        return []
      }
      const entry = parseEntry(json)
      const records = entry?.records.flatMap((written) => parse(written) ?? []) ?? []
      if (entry?.records.length === records.length) return { atMs: entry.atMs, records }
      throw log.damaged(`line ${index + 1} of ${lines.length} is damaged`)
    })
  }
}

interface LogEntry {
  readonly atMs: number
  readonly records: readonly SharedRecord[]
}
