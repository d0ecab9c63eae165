import { join } from 'node:path'
import type { Logger } from '#io/log/logger.ts'
import { describeError, errorCode } from '#std/errors.ts'
import { SYSTEM_TIMERS, type Timers } from '#io/net/loop/timers.ts'
import { StateFile } from '../state/records/disk/state-file.ts'

/** How often changes are saved to disk. A crash loses at most the changes of the last interval. */
const SAVE_INTERVAL_MS = 1_000

export type SavedFile = Pick<StateFile, 'read' | 'write'>

export interface SavedStateOptions {
  /** The directory for the state file. An empty string disables persistence. */
  readonly stateDir: string
  readonly name: string
  readonly getContent: () => object
  readonly logger: Logger
  readonly timers?: Timers
  /** Opens the state file. Can be overridden to replace file system access. */
  readonly openFile?: (path: string) => SavedFile
}

/**
 * Periodically persists a feature's state to a file in `state_dir`. Persistence is best effort: the
 * node keeps serving if the file cannot be read or written.
 */
export class SavedState {
  private readonly options: SavedStateOptions
  private readonly path: string
  private readonly file: SavedFile | undefined
  private cancelTimer: (() => void) | undefined
  private pendingWrite: Promise<void> | undefined
  private hasChanged = false
  private hasLastSaveFailed = false

  constructor(options: SavedStateOptions) {
    const { openFile = (path: string) => new StateFile(path) } = options
    this.options = options
    this.path = join(options.stateDir, options.name)
    this.file = options.stateDir === '' ? undefined : openFile(this.path)
  }

  /** Reads the file and starts periodic saving. Rejects only if a newer release wrote the file. */
  async load(): Promise<Readonly<Record<string, unknown>>> {
    if (this.file === undefined) return {}
    const content = await this.file.read().catch((error: unknown) => {
      if (errorCode(error) === 'newer-format') throw error
      this.options.logger.error('failed to read the state file', {
        path: this.path,
        reason: describeError(error),
      })
    })
    const { timers = SYSTEM_TIMERS } = this.options
    this.cancelTimer = timers.every(SAVE_INTERVAL_MS, () => void this.save())
    return content ?? {}
  }

  /** Whether all changes are on disk. Always true if persistence is disabled. */
  get isSaved(): boolean {
    return this.file === undefined || (!this.hasChanged && this.pendingWrite === undefined)
  }

  markChanged(): void {
    this.hasChanged = true
  }

  /** Stops the timer and saves pending changes. Never rejects. */
  async close(): Promise<void> {
    if (this.cancelTimer === undefined) return
    this.cancelTimer()
    await this.pendingWrite
    await this.save()
  }

  private async save(): Promise<void> {
    if (!this.hasChanged || this.pendingWrite !== undefined) return
    this.hasChanged = false
    this.pendingWrite = this.write()
    await this.pendingWrite
    this.pendingWrite = undefined
  }

  private async write(): Promise<void> {
    const { getContent, logger } = this.options
    try {
      await this.file?.write(getContent)
      this.hasLastSaveFailed = false
    } catch (error) {
      const logFields = { path: this.path, reason: describeError(error) }
      if (!this.hasLastSaveFailed)
        logger.error('failed to save the state file; retrying', logFields)
      this.hasLastSaveFailed = true
      this.hasChanged = true
    }
  }
}
