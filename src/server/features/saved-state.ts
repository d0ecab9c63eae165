import { join } from 'node:path'
import type { Logger } from '../../log/logger.ts'
import { describeError, errorCode } from '../../std/errors.ts'
import { StateFile } from '../records/state-file.ts'

/** A node that is killed loses the changes of so long. */
const SAVE_MS = 1_000

export interface SavedStateOptions {
  /** '' for memory only. */
  readonly stateDir: string
  readonly name: string
  readonly content: () => object
  readonly logger: Logger
}

/** A file in `state_dir` that follows what a feature holds. The node serves without it, too. */
export class SavedState {
  private readonly options: SavedStateOptions
  private readonly path: string
  private readonly file: StateFile | undefined
  private timer: NodeJS.Timeout | undefined
  private writing: Promise<void> | undefined
  private hasChanged = false
  private isFailing = false

  constructor(options: SavedStateOptions) {
    this.options = options
    this.path = join(options.stateDir, options.name)
    this.file = options.stateDir === '' ? undefined : new StateFile(this.path)
  }

  /** Reads the file, and begins to save. Rejects only for a file of a later release. */
  async load(): Promise<Readonly<Record<string, unknown>>> {
    if (this.file === undefined) return {}
    const content = await this.file.read().catch((error: unknown) => {
      if (errorCode(error) === 'newer-format') throw error
      this.options.logger.error('state not read', { path: this.path, reason: describeError(error) })
    })
    this.timer = setInterval(() => void this.save(), SAVE_MS).unref()
    return content ?? {}
  }

  changed(): void {
    this.hasChanged = true
  }

  /** Saves the last changes. Never rejects. */
  async close(): Promise<void> {
    if (this.timer === undefined) return
    clearInterval(this.timer)
    await this.writing
    await this.save()
  }

  private async save(): Promise<void> {
    if (!this.hasChanged || this.writing !== undefined) return
    this.hasChanged = false
    this.writing = this.write()
    await this.writing
    this.writing = undefined
  }

  private async write(): Promise<void> {
    const { content, logger } = this.options
    try {
      await this.file?.write(content)
      this.isFailing = false
    } catch (error) {
      const about = { path: this.path, reason: describeError(error) }
      if (!this.isFailing) logger.error('state not saved; retrying', about)
      this.isFailing = true
      this.hasChanged = true
    }
  }
}
