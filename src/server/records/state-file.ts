import { type FileHandle, mkdir, open, readFile, rename, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { CodedError, errorCode } from '../../std/errors.ts'

/** It may hold keys of tenants. */
export const OWNER_ONLY = { file: 0o600, folder: 0o700 } as const

/**
 * The format of the files that this build writes, and the newest that it reads. A file without a
 * number has format 1. The number grows only when an older release would misread a file; a new kind
 * of record does not need it.
 */
export const STATE_FORMAT = 1

/** A state file that cannot be used: an operator has to decide. */
export class StateFileError extends CodedError<'unreadable' | 'damaged' | 'newer-format'> {
  override readonly name = 'StateFileError'
}

/**
 * A file of JSON in `state_dir` that is always whole: each version is written beside it, reaches
 * the disk, and then takes its name. Writes that come during a write become one.
 */
export class StateFile {
  private readonly path: string
  private writing: Promise<void> | undefined
  private next: Promise<void> | undefined

  constructor(path: string) {
    this.path = path
  }

  /** The content without its format number; undefined without a file. Throws a StateFileError. */
  async read(): Promise<Readonly<Record<string, unknown>> | undefined> {
    const text = await this.readText()
    if (text === undefined) return undefined
    const { format = 1, ...content } = this.parse(text)
    if (typeof format !== 'number' || !Number.isSafeInteger(format) || format < 1) {
      throw this.damaged('its format is not a number from 1')
    }
    if (format <= STATE_FORMAT) return content
    throw new StateFileError(
      'newer-format',
      `the state file ${this.path} has format ${format}, and this release reads format ` +
        `${STATE_FORMAT}; run the release that wrote it, or move it away to begin without it`,
    )
  }

  /** The error for content that makes no sense. `error` must not quote it: it may hold keys. */
  damaged(error: string): StateFileError {
    return new StateFileError(
      'damaged',
      `the state file ${this.path} cannot be read; move it away to begin without it, or restore ` +
        `it from a backup: ${error}`,
    )
  }

  /** Resolves when what `content` returns now, or later, is on the disk. */
  async write(content: () => object): Promise<void> {
    if (this.next !== undefined) return this.next
    const write = async (): Promise<void> => {
      await this.writing?.catch(() => {})
      this.next = undefined
      this.writing = this.replace(JSON.stringify({ ...content(), format: STATE_FORMAT }))
      await this.writing
    }
    this.next = write()
    return this.next
  }

  /** The text as it is; undefined without a file. Throws a StateFileError. */
  async readText(): Promise<string | undefined> {
    const folder = dirname(this.path)
    await mkdir(folder, { recursive: true, mode: OWNER_ONLY.folder }).catch((cause: unknown) => {
      throw new StateFileError('unreadable', `state_dir ${folder} cannot be made`, { cause })
    })
    try {
      return await readFile(this.path, 'utf8')
    } catch (cause) {
      if (errorCode(cause) === 'ENOENT') return undefined
      throw new StateFileError('unreadable', `the state file ${this.path} cannot be read`, {
        cause,
      })
    }
  }

  private parse(text: string): Record<string, unknown> {
    let parsed: unknown
    try {
      parsed = JSON.parse(text)
    } catch {
      // Without the cause: the parser's message quotes the text.
      throw this.damaged('it is not JSON')
    }
    if (typeof parsed !== 'object' || parsed === null) throw this.damaged('it is not an object')
    return parsed as Record<string, unknown>
  }

  private async replace(text: string): Promise<void> {
    const beside = `${this.path}.new`
    try {
      const file = await open(beside, 'w', OWNER_ONLY.file)
      try {
        await file.writeFile(text)
      } finally {
        await synced(file)
      }
      await rename(beside, this.path)
    } catch (error) {
      // On a full disk, half a file would take the last room.
      await rm(beside, { force: true }).catch(() => {})
      throw error
    }
    await syncFolderOf(this.path)
  }
}

/** Brings the name of a new file to the disk. */
export async function syncFolderOf(path: string): Promise<void> {
  // Windows opens no folders, and keeps a new name without this.
  if (process.platform !== 'win32') await synced(await open(dirname(path)))
}

/** Closes a file or folder once it is on the disk. */
async function synced(file: FileHandle): Promise<void> {
  try {
    await file.sync()
  } finally {
    await file.close()
  }
}
