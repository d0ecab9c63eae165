import type { RecordStorage, RecordParser, SavedRecords } from './record-store.ts'
import { StateFile } from './state-file.ts'

/**
 * The file `records.json`. It is read whole or not at all: a node that began without one of its
 * records would admit a revoked token, and erase the record at its next write.
 */
export class RecordsFile implements RecordStorage {
  readonly path: string
  private readonly file: StateFile

  constructor(path: string) {
    this.path = path
    this.file = new StateFile(path)
  }

  /** Undefined without a file. Rejects with a StateFileError. */
  async read(parse: RecordParser): Promise<SavedRecords | undefined> {
    const content = await this.file.read()
    if (content === undefined) return undefined
    const { savedAtMs, records } = content
    if (!Array.isArray(records)) throw this.file.damaged('it has no list of records')
    if (typeof savedAtMs !== 'number') throw this.file.damaged('it has no time savedAtMs')
    const parsed = records.map((written, index) => {
      const record = parse(written)
      if (record !== undefined) return record
      throw this.file.damaged(`record ${index + 1} of ${records.length} is damaged`)
    })
    return { savedAtMs, records: parsed }
  }

  async write(content: () => SavedRecords): Promise<void> {
    await this.file.write(content)
  }
}
