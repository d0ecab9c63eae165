import type { SavedRecords, RecordStorage } from '../../../../src/server/records/record-saver.ts'
import type { SharedRecord } from '../../../../src/server/records/record.ts'

/**
 * A `state_dir` that outlives its processes. A crash during a write leaves all of it or nothing.
 */
export class SimDisk {
  isFull = false
  private snapshot: SavedRecords | undefined
  private log: SharedRecord[] = []

  get records(): readonly SharedRecord[] {
    return [...(this.snapshot?.records ?? []), ...this.log]
  }

  /** The storage of one process. `pause` takes a moment, and never ends once the process has. */
  storage(pause: () => Promise<void>): RecordStorage {
    const write = async (apply: () => void): Promise<void> => {
      await pause()
      if (this.isFull) throw new Error('no space left on device')
      apply()
      await pause()
    }
    const isLong = () => this.log.length > 8
    return {
      path: 'disk',
      get isLong() {
        return isLong()
      },
      read: async () => this.snapshot && { ...this.snapshot, records: this.records },
      append: async (records) => write(() => this.log.push(...records)),
      replace: async (content) =>
        write(() => {
          this.snapshot = content
          this.log = []
        }),
    }
  }
}
