import { parseRecord, type SharedRecord } from './record.ts'
import { StateFile } from './state-file.ts'

/** What a node has saved. */
export interface SavedRecords {
  /** When the node ran last, in milliseconds since 1970. */
  readonly savedAtMs: number
  readonly records: readonly SharedRecord[]
}

/**
 * The file `records.json`. It is read whole or not at all: a node that began without one of its
 * records would admit a revoked token, and erase the record at its next write.
 */
export class RecordsFile {
  private readonly file: StateFile

  constructor(path: string) {
    this.file = new StateFile(path)
  }

  /** Undefined without a file. Rejects with a StateFileError. */
  async read(): Promise<SavedRecords | undefined> {
    const content = await this.file.read()
    if (content === undefined) return undefined
    const { savedAtMs, records } = content
    if (!Array.isArray(records)) throw this.file.damaged('it has no list of records')
    if (typeof savedAtMs !== 'number') throw this.file.damaged('it has no time savedAtMs')
    const parsed = records.map((written, index) => {
      const record = parseRecord(written)
      if (record !== undefined) return record
      throw this.file.damaged(`record ${index + 1} of ${records.length} is damaged`)
    })
    return { savedAtMs, records: parsed }
  }

  /** Resolves when what `records` returns now, or later, is on the disk. */
  async write(records: () => readonly SharedRecord[]): Promise<void> {
    await this.file.write((): SavedRecords => ({ savedAtMs: Date.now(), records: records() }))
  }
}
