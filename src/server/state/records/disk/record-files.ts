import { randomBytes } from 'node:crypto'
import { open, rm, stat, writeFile } from 'node:fs/promises'
import { constants } from 'node:fs'
import { join } from 'node:path'
import { syncParentDirectory } from '#io/files/atomic-write.ts'
import type { Logger } from '#io/log/logger.ts'
import { errorCode } from '#std/errors.ts'
import { tryParseJson, shapeValidator } from '#std/shape.ts'
import { endsWithChecksum, hasValidChecksum, withChecksum } from './checksum.ts'
import { type History, parseHistory } from '../replication/history.ts'
import type { RecordStorage, SavedRecords } from './record-saver.ts'
import { TOMBSTONE_TTL_MS } from '../store/record-set.ts'
import type { RecordParser, SharedRecord } from '../store/record.ts'
import { StateFile, OWNER_ONLY_MODES } from './state-file.ts'

/** The minimum size of the write-ahead log before it is compacted. */
const COMPACTION_THRESHOLD_BYTES_MIN = 1024 * 1024
/**
 * The size of the disk health check file. It is too large to be inlined in an inode, so writing it
 * requires a free block.
 */
const PROBE_BYTES = 4096

const CORRUPTION_REMEDY =
  'restore the directory from a backup, or move records.json and records.log aside to resync ' +
  'the records from the other nodes'

const parseEntry = shapeValidator({
  atMs: 'integer',
  records: 'list',
  generation: 'integer?',
  line: 'integer?',
  history: 'object?',
  checksum: 'text?',
})

/**
 * Persists the records in two files in `state_dir`:
 *
 *     records.json   a snapshot of all records
 *     records.log    a write-ahead log with one JSON line per write; removed on clean shutdown
 *
 * `append` and `replace` resolve only after an fsync. A crash during `append` can leave a torn last
 * line, which `read` drops because that write was never reported as saved. A crash during `replace`
 * can leave the old log next to the new snapshot, which is harmless because records from both files
 * are merged by version. After a disk-full error, the next `append` truncates the partial line.
 *
 * Any other corruption makes `read` reject. A node that started without one of its records might
 * accept a revoked token, and its next snapshot would erase the record permanently. Three fields
 * detect corruption. Files stored by 0.2.0 and 0.3.0 lack them, so each is checked only if
 * present:
 *
 *     field        meaning                                     detects
 *     checksum     of the snapshot, and of each log line       a changed byte
 *     line         the line number                             a missing or duplicated line
 *     generation   the snapshot number, also on each line      a snapshot that is too old
 *
 * A log with missing final lines cannot be detected, because it looks like an earlier crash.
 *
 * Call `replace` once before any `append`. An earlier `append` rejects, because it would overwrite
 * the existing log.
 */
export class RecordFiles implements RecordStorage {
  readonly path: string
  private readonly snapshotFile: StateFile
  private readonly logFile: StateFile
  private readonly logPath: string
  private readonly probePath: string
  private readonly logger: Logger
  /**
   * The byte length of the complete lines in the write-ahead log. After a failed write the file may
   * be longer.
   */
  private logBytes = 0
  private logLines = 0
  private snapshotBytes = 0
  /** The highest snapshot generation number found in the snapshot or the write-ahead log. */
  private generation = 0
  /** Whether another program has truncated or removed a file. Only a new snapshot repairs that. */
  private isTruncated = false

  constructor(directory: string, logger: Logger) {
    this.path = join(directory, 'records.json')
    this.logPath = join(directory, 'records.log')
    this.probePath = join(directory, 'probe')
    this.snapshotFile = new StateFile(this.path, { hasChecksum: true, remedy: CORRUPTION_REMEDY })
    this.logFile = new StateFile(this.logPath, { remedy: CORRUPTION_REMEDY })
    this.logger = logger
  }

  /**
   * A snapshot is due once the log is larger than the last snapshot. This keeps the cost of
   * compaction proportional to the bytes appended, regardless of the number of records.
   */
  get needsSnapshot(): boolean {
    if (this.isTruncated || this.snapshotBytes === 0) return true
    return this.logBytes > Math.max(COMPACTION_THRESHOLD_BYTES_MIN, this.snapshotBytes)
  }

  /**
   * Reads the snapshot and the log. Rejects with a StateFileError if either is unreadable or
   * corrupt.
   */
  async read(parse: RecordParser): Promise<SavedRecords | undefined> {
    const snapshot = await this.readSnapshot(parse)
    const logEntries = await this.readLog(parse)
    const lastEntry = logEntries.at(-1)
    this.generation = Math.max(snapshot?.generation ?? 0, lastEntry?.generation ?? 0)
    if (lastEntry === undefined) return snapshot
    if (snapshot === undefined)
      throw this.logFile.createCorruptionError('the matching snapshot, records.json, is missing')
    if ((snapshot.generation ?? this.generation) < this.generation) {
      throw this.logFile.createCorruptionError('the log is newer than the snapshot in records.json')
    }
    const isLogNewer =
      lastEntry.generation === undefined
        ? lastEntry.atMs >= snapshot.savedAtMs
        : lastEntry.generation === snapshot.generation
    if (!isLogNewer && snapshot.savedAtMs - lastEntry.atMs > TOMBSTONE_TTL_MS) {
      // Only 0.2.0 writes a snapshot without removing the log. This log is older than the tombstone
      // TTL, so replaying it could resurrect deleted records.
      this.logger.warn('ignoring a write-ahead log that is much older than the snapshot', {
        path: this.logPath,
      })
      return snapshot
    }
    return {
      savedAtMs: Math.max(lastEntry.atMs, snapshot.savedAtMs),
      history: (isLogNewer ? lastEntry.history : undefined) ?? snapshot.history,
      records: [snapshot.records, ...logEntries.map(({ records }) => records)].flat(),
    }
  }

  async append(records: readonly SharedRecord[], atMs: number, history: History): Promise<void> {
    if (this.snapshotBytes === 0) throw new Error('the first snapshot has not been written yet')
    await this.detectTruncation()
    if (this.isTruncated)
      throw new Error('another program has removed or truncated the record files')
    const entry = { atMs, generation: this.generation, line: this.logLines + 1, history, records }
    const line = Buffer.from(`${withChecksum(JSON.stringify(entry))}\n`)
    const file = await open(
      this.logPath,
      constants.O_WRONLY | constants.O_CREAT,
      OWNER_ONLY_MODES.file,
    )
    try {
      await file.truncate(this.logBytes)
      const { bytesWritten } = await file.write(line, 0, line.length, this.logBytes)
      if (bytesWritten < line.length) throw new Error('no space left on the device')
      await file.datasync()
    } finally {
      await file.close()
    }
    if (this.logBytes === 0) await syncParentDirectory(this.logPath)
    this.logBytes += line.length
    this.logLines += 1
  }

  async replace(content: SavedRecords): Promise<void> {
    await this.snapshotFile.write(() => ({ generation: this.generation + 1, ...content }))
    this.generation += 1
    await rm(this.logPath, { force: true })
    this.logBytes = 0
    this.logLines = 0
    this.isTruncated = false
    this.snapshotBytes = (await stat(this.path)).size
  }

  /**
   * Checks that the disk is writable. It creates a new file, because a full disk may still accept
   * an append into the log's last block. The bytes are random because some filesystems compress.
   * There is no fsync: the space is reserved by the time the file is closed, so the probe rarely
   * reaches the device.
   */
  async probe(): Promise<void> {
    try {
      await writeFile(this.probePath, randomBytes(PROBE_BYTES), { mode: OWNER_ONLY_MODES.file })
    } finally {
      await rm(this.probePath, { force: true }).catch(() => {})
    }
    await this.detectTruncation()
  }

  private async detectTruncation(): Promise<void> {
    const [snapshotBytes, logBytes] = await Promise.all([
      getFileSize(this.path),
      getFileSize(this.logPath),
    ])
    this.isTruncated ||= snapshotBytes === 0 || logBytes < this.logBytes
  }

  private async readSnapshot(parse: RecordParser): Promise<Snapshot | undefined> {
    const content = await this.snapshotFile.read()
    if (content === undefined) return undefined
    const { savedAtMs, history, records, generation } = content
    if (!Array.isArray(records))
      throw this.snapshotFile.createCorruptionError('the "records" array is missing')
    if (typeof savedAtMs !== 'number')
      throw this.snapshotFile.createCorruptionError('the "savedAtMs" timestamp is missing')
    const parsed = records.map((rawRecord, index) => {
      const record = parse(rawRecord)
      if (record !== undefined) return record
      throw this.snapshotFile.createCorruptionError(
        `record ${index + 1} of ${records.length} is corrupt`,
      )
    })
    return {
      savedAtMs,
      history: parseHistory(history) ?? { sinceMs: 0 },
      records: parsed,
      generation: Number.isSafeInteger(generation) ? (generation as number) : undefined,
    }
  }

  private async readLog(parse: RecordParser): Promise<LogEntry[]> {
    const lines = ((await this.logFile.readText()) ?? '')
      .split(/\r?\n/)
      .filter((line) => line !== '')
    return lines.flatMap((line, index) => {
      const json = tryParseJson(line)
      if (json === undefined && index === lines.length - 1 && isTornWrite(line)) {
        this.logger.warn('dropped an incomplete entry at the end of the write-ahead log', {
          path: this.logPath,
        })
        return []
      }
      const position = `line ${index + 1} of ${lines.length}`
      const entry = parseEntry(json)
      const records = entry?.records.flatMap((rawRecord) => parse(rawRecord) ?? []) ?? []
      const hasBadChecksum = entry?.checksum !== undefined && !hasValidChecksum(line)
      if (entry?.records.length !== records.length || hasBadChecksum) {
        throw this.logFile.createCorruptionError(`${position} is corrupt`)
      }
      if (entry.line !== undefined && entry.line !== index + 1) {
        throw this.logFile.createCorruptionError(
          `${position}: line number mismatch (the entry was written as line ${entry.line})`,
        )
      }
      const { atMs, generation, history } = entry
      return { atMs, generation, history: parseHistory(history), records }
    })
  }
}

interface Snapshot extends SavedRecords {
  readonly generation: number | undefined
}

interface LogEntry {
  readonly atMs: number
  readonly generation: number | undefined
  readonly history: History | undefined
  readonly records: readonly SharedRecord[]
}

/**
 * Whether a line is a torn write: a crash leaves it incomplete, or with unwritten blocks of zeros.
 */
function isTornWrite(line: string): boolean {
  return !endsWithChecksum(line) || line.includes('\0')
}

/** Returns the size of a file, or 0 if it does not exist. */
async function getFileSize(path: string): Promise<number> {
  try {
    return (await stat(path)).size
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return 0
    throw error
  }
}
