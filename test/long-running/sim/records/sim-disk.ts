import type { PikoEvent } from '#server/base/events/event.ts'
import type { SavedFile } from '#server/features/saved-state.ts'
import type { SavedRecords, RecordStorage } from '#server/state/records/disk/record-saver.ts'
import type { SharedRecord } from '#server/state/records/store/record.ts'

/**
 * A `state_dir` that outlives its processes. A crash during a write leaves all of it or nothing.
 */
export class SimDisk {
  isFull = false
  /** When it was last full. */
  freedMs = 0
  private webhooks: { waiting: Record<string, PikoEvent[]> } | undefined
  private snapshot: SavedRecords | undefined
  private log: SharedRecord[] = []

  get records(): readonly SharedRecord[] {
    return [...(this.snapshot?.records ?? []), ...this.log]
  }

  /** The events that wait for webhooks. */
  get events(): readonly PikoEvent[] {
    return Object.values(this.webhooks?.waiting ?? {}).flat()
  }

  setFull(isFull: boolean, nowMs: number): void {
    if (this.isFull) this.freedMs = nowMs
    this.isFull = isFull
  }

  /** The storage of one process. `pause` takes a moment, and never ends once the process has. */
  storage(pause: () => Promise<void>): RecordStorage {
    const write = async (apply: () => void) => this.write(pause, apply)
    const needsSnapshot = () => this.log.length > 8
    return {
      path: 'disk',
      get needsSnapshot() {
        return needsSnapshot()
      },
      read: async () => this.snapshot && { ...this.snapshot, records: this.records },
      append: async (records, savedAtMs, history) =>
        write(() => {
          this.log.push(...records)
          this.snapshot &&= { ...this.snapshot, savedAtMs, history }
        }),
      probe: async () => write(() => {}),
      replace: async (content) =>
        write(() => {
          this.snapshot = content
          this.log = []
        }),
    }
  }

  webhookFile(pause: () => Promise<void>): SavedFile {
    return {
      read: async () => this.webhooks,
      write: async (content) => {
        const text = JSON.stringify(content())
        await this.write(pause, () => (this.webhooks = JSON.parse(text) as SimDisk['webhooks']))
      },
    }
  }

  protected async write(pause: () => Promise<void>, apply: () => void): Promise<void> {
    await pause()
    if (this.isFull) throw new Error('no space left on device')
    apply()
    await pause()
  }
}
