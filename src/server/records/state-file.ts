import { type FileHandle, mkdir, open, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { CodedError, errorCode } from '../../std/errors.ts'
import { CoalescedWrites } from '../../std/serial-queue.ts'
import { jsonOf } from '../../std/shape.ts'
import { closedWithChecksum, hasRightChecksum } from './checksum.ts'

/** The modes of files and folders in `state_dir`, which may hold the keys of tenants. */
export const OWNER_ONLY = { file: 0o600, folder: 0o700 } as const

/**
 * The format that this build writes, and the newest that it reads. A file without a number has
 * format 1. Raise it only if an older release would misread a file; a new kind of record is no
 * reason.
 */
const STATE_FORMAT = 1

/** How many items of a list are written at a time. */
const PIECE_ITEMS = 250

/** A state file cannot be used, and an operator has to decide what to do with it. */
export class StateFileError extends CodedError<'unreadable' | 'damaged' | 'newer-format'> {
  override readonly name = 'StateFileError'
}

interface StateFileOptions {
  /** Whether `write` adds a checksum. `read` verifies one in any file that has it. */
  readonly hasChecksum?: boolean
  /** What the operator can do about damage. */
  readonly remedy?: string
}

/**
 * A JSON file in `state_dir` that is replaced atomically. The new content is written to a temporary
 * file, synced to the disk, and renamed. So after a crash or on a full disk, the file has either
 * its old content or its new content, never a mix. Writes that arrive during a write are batched
 * into the next one.
 *
 * Only one StateFile may write a file. Other processes are kept out by the lock of the directory
 * (cli/state-dir-lock.ts).
 */
export class StateFile {
  private readonly path: string
  private readonly options: StateFileOptions
  private readonly writes = new CoalescedWrites()

  constructor(path: string, options: StateFileOptions = {}) {
    this.path = path
    this.options = options
  }

  /**
   * Resolves with the content without its format number, or with undefined if there is no file.
   * Rejects with a StateFileError.
   */
  async read(): Promise<Readonly<Record<string, unknown>> | undefined> {
    const text = await this.readText()
    if (text === undefined) return undefined
    const parsed = jsonOf(text)
    if (parsed === undefined) throw this.damaged('it is not JSON')
    if (typeof parsed !== 'object' || parsed === null) throw this.damaged('it is not an object')
    const { format = 1, checksum, ...content } = parsed as Record<string, unknown>
    if (typeof format !== 'number' || !Number.isSafeInteger(format) || format < 1) {
      throw this.damaged('its format is not a number from 1')
    }
    if (format <= STATE_FORMAT) {
      if (checksum === undefined || hasRightChecksum(text.trimEnd())) return content
      throw this.damaged('its checksum is wrong (if you edited it, remove the member "checksum")')
    }
    throw new StateFileError(
      'newer-format',
      `the state file ${this.path} has format ${format}, and this release reads format ` +
        `${STATE_FORMAT}; run the release that wrote it, or move it away to begin without it`,
    )
  }

  /** Returns the error for invalid content. `error` must not quote it, as it may hold keys. */
  damaged(error: string): StateFileError {
    const { remedy = 'move it away to begin without it, or restore it from a backup' } =
      this.options
    const text = `the state file ${this.path} cannot be read; ${remedy}: ${error}`
    return new StateFileError('damaged', text)
  }

  /**
   * Resolves when the content is on the disk. Calls that are batched share the `content` of the
   * first one, so it must return the state as it is when the write begins. Its lists are read
   * while the write goes on, and must not change.
   */
  async write(content: () => object): Promise<void> {
    return this.writes.run(async () => {
      const pieces = openJsonOf({ ...content(), format: STATE_FORMAT })
      const { hasChecksum = false } = this.options
      return this.replace(hasChecksum ? closedWithChecksum(pieces) : [...pieces, '}'])
    })
  }

  /**
   * Creates the folder if it is missing, and resolves with the file's text, or with undefined if
   * there is no file. Rejects with a StateFileError.
   */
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

  private async replace(pieces: Iterable<string>): Promise<void> {
    const temporary = `${this.path}.new`
    try {
      const file = await open(temporary, 'w', OWNER_ONLY.file)
      try {
        await writeFile(file, pieces)
      } finally {
        await syncAndClose(file)
      }
      await rename(temporary, this.path)
    } catch (error) {
      // On a full disk, the partial file would use up the last free space.
      await rm(temporary, { force: true }).catch(() => {})
      throw error
    }
    await syncFolderOf(this.path)
  }
}

/**
 * The JSON of an object without its last brace, in pieces. As one text, a long list of records
 * would stop the node for a second and take its size in memory several times.
 */
function* openJsonOf(content: object): Generator<string> {
  let text = '{'
  const members = Object.entries(content).filter(([, value]) => value !== undefined)
  for (const [index, [name, value]] of members.entries()) {
    text += `${index === 0 ? '' : ','}${JSON.stringify(name)}:`
    if (!Array.isArray(value) || value.length <= PIECE_ITEMS) {
      text += JSON.stringify(value)
      continue
    }
    for (let at = 0; at < value.length; at += PIECE_ITEMS) {
      const items = JSON.stringify(value.slice(at, at + PIECE_ITEMS)).slice(1, -1)
      yield `${at === 0 ? `${text}[` : ','}${items}`
    }
    text = ']'
  }
  yield text
}

/** Syncs the folder of a file, so that the file's name survives a power loss. */
export async function syncFolderOf(path: string): Promise<void> {
  // Windows cannot open a folder, and does not need this step.
  if (process.platform !== 'win32') await syncAndClose(await open(dirname(path)))
}

async function syncAndClose(file: FileHandle): Promise<void> {
  try {
    await file.sync()
  } finally {
    await file.close()
  }
}
