import type { Logger } from '../../log/logger.ts'
import { describeError } from '../../std/errors.ts'
import type { History } from './history.ts'
import { type SharedRecord, type RecordParser, idOf } from './record.ts'

/** All that a node holds. */
export interface SavedRecords {
  /** When the node ran last, in milliseconds since 1970. */
  readonly savedAtMs: number
  readonly history: History
  readonly records: readonly SharedRecord[]
}

/** Where records outlive a stop of all nodes. Each call comes after the one before has ended. */
export interface RecordStorage {
  /** For the log. */
  readonly path: string
  /** Whether so much was appended that `replace` pays. */
  readonly isLong: boolean
  /** Undefined when nothing was saved yet. Rejects when anything cannot be read. */
  read(parse: RecordParser): Promise<SavedRecords | undefined>
  /** Adds new versions, and notes that the node ran at `atMs`. */
  append(records: readonly SharedRecord[], atMs: number): Promise<void>
  replace(content: SavedRecords): Promise<void>
}

export interface RecordSaverOptions {
  readonly storage: RecordStorage
  readonly content: () => SavedRecords
  readonly nowMs: () => number
  readonly logger: Logger
}

const RETRY_MS = 2_000
/** How often the storage notes that the node runs. */
const ALIVE_MS = 3_600_000

/**
 * Brings changes to the storage. Those that come during a write share the next one. What fails is
 * kept and tried again: a full or read-only disk never ends the node.
 */
export class RecordSaver {
  /** Writes that failed. */
  failureCount = 0
  private readonly options: RecordSaverOptions
  /** The newest version of each record that the storage lacks. */
  private readonly unsaved = new Map<string, SharedRecord>()
  private wantsReplace = false
  private isShortening = false
  private isFailing = false
  private triedMs: number
  private writing: Promise<unknown> = Promise.resolve()
  private next: Promise<boolean> | undefined

  constructor(options: RecordSaverOptions) {
    this.options = options
    this.triedMs = options.nowMs()
  }

  get unsavedCount(): number {
    return this.unsaved.size
  }

  /** Resolves with whether these records, and all before them, are saved. Never rejects. */
  async save(records: readonly SharedRecord[]): Promise<boolean> {
    for (const record of records) this.unsaved.set(idOf(record), record)
    this.next ??= this.writing.then(async () => {
      this.next = undefined
      return this.write()
    })
    this.writing = this.next
    return this.next
  }

  /** Saves everything anew: for changes that are no new versions. */
  async saveAll(): Promise<boolean> {
    this.wantsReplace = true
    return this.save([])
  }

  tick(): void {
    const { storage, nowMs } = this.options
    const waitedMs = Math.abs(nowMs() - this.triedMs)
    if (waitedMs < RETRY_MS && this.isFailing) return
    if (storage.isLong) void this.shorten()
    else if (this.isFailing || waitedMs >= ALIVE_MS) void this.save([])
  }

  private async shorten(): Promise<void> {
    if (this.isShortening) return
    this.isShortening = true
    await this.saveAll()
    this.isShortening = false
  }

  private async write(): Promise<boolean> {
    const { storage, content, nowMs } = this.options
    const records = [...this.unsaved.values()]
    const { wantsReplace } = this
    this.wantsReplace = false
    this.triedMs = nowMs()
    // Appended in any case: a disk that has no room for a second copy may have some for this.
    const appendError = await failureOf(storage.append(records, nowMs()))
    const replaceError = wantsReplace ? await failureOf(storage.replace(content())) : appendError
    if (wantsReplace && replaceError !== undefined) this.wantsReplace = true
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
    this.isFailing = reason !== undefined
  }
}

async function failureOf(write: Promise<void>): Promise<string | undefined> {
  return write.then(() => undefined, describeError)
}
