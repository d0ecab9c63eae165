import { mkdir, readFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { writeAtomically } from '#io/files/atomic-write.ts'
import { CodedError, errorCode } from '#std/errors.ts'
import { CoalescedWrites } from '#std/serial-queue.ts'
import { tryParseJson } from '#std/shape.ts'
import { streamWithChecksum, hasValidChecksum } from './checksum.ts'

/** The permissions for files and directories in `state_dir`, which may contain tenant keys. */
export const OWNER_ONLY_MODES = { file: 0o600, directory: 0o700 } as const

/**
 * The format version that this build writes, and the highest that it can read. A file without a
 * version is format 1. Increase it only if an older release would misread a file. A new record kind
 * does not require that.
 */
const STATE_FORMAT = 1

/** How many array items are serialized per chunk. */
const CHUNK_ITEMS = 250

/** A state file is unusable and needs operator intervention. */
export class StateFileError extends CodedError<'unreadable' | 'damaged' | 'newer-format'> {
  override readonly name = 'StateFileError'
}

interface StateFileOptions {
  /** Whether `write` adds a checksum. `read` always verifies a checksum if one is present. */
  readonly hasChecksum?: boolean
  /** The advice shown to the operator if the file is corrupt. */
  readonly remedy?: string
}

/**
 * A JSON file in `state_dir` that is replaced atomically. Writes that arrive during a write are
 * batched into the next one.
 *
 * Only one StateFile may write a given file. Other processes are excluded by the directory lock
 * (see cli/state-dir-lock.ts).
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
   * Resolves with the content minus its format version, or undefined if the file does not exist.
   * Rejects with a StateFileError.
   */
  async read(): Promise<Readonly<Record<string, unknown>> | undefined> {
    const text = await this.readText()
    if (text === undefined) return undefined
    const parsed = tryParseJson(text)
    if (parsed === undefined) throw this.createCorruptionError('the content is not valid JSON')
    if (typeof parsed !== 'object' || parsed === null)
      throw this.createCorruptionError('the content is not a JSON object')
    const { format = 1, checksum, ...content } = parsed as Record<string, unknown>
    if (typeof format !== 'number' || !Number.isSafeInteger(format) || format < 1) {
      throw this.createCorruptionError('the "format" property must be a positive integer')
    }
    if (format <= STATE_FORMAT) {
      if (checksum === undefined || hasValidChecksum(text.trimEnd())) return content
      throw this.createCorruptionError(
        'checksum mismatch (if you edited the file, remove the "checksum" property)',
      )
    }
    throw new StateFileError(
      'newer-format',
      `the state file ${this.path} has format ${format}, but this release supports only ` +
        `format ${STATE_FORMAT}; run the release that wrote the file, or move the file aside ` +
        'to start without it',
    )
  }

  /**
   * Builds the error for a corrupt file. `error` must not quote the file's content, which may
   * contain secret keys.
   */
  createCorruptionError(error: string): StateFileError {
    const { remedy = 'move it aside to start without it, or restore it from a backup' } =
      this.options
    const text = `the state file ${this.path} cannot be read; ${remedy}: ${error}`
    return new StateFileError('damaged', text)
  }

  /**
   * Writes the file and resolves after the fsync. `getContent` must return the latest state,
   * because concurrent calls are batched and only the first call's function is used. Arrays in the
   * content are serialized incrementally and must not be mutated during the write.
   */
  async write(getContent: () => object): Promise<void> {
    return this.writes.run(async () => {
      const chunks = serializeInChunks({ ...getContent(), format: STATE_FORMAT })
      const { hasChecksum = false } = this.options
      const content = hasChecksum ? streamWithChecksum(chunks) : [...chunks, '}']
      await writeAtomically(this.path, content, { mode: OWNER_ONLY_MODES.file, isOnlyWriter: true })
    })
  }

  /**
   * Creates the directory if needed and resolves with the file's text, or undefined if the file
   * does not exist. Rejects with a StateFileError.
   */
  async readText(): Promise<string | undefined> {
    const directory = dirname(this.path)
    await mkdir(directory, { recursive: true, mode: OWNER_ONLY_MODES.directory }).catch(
      (cause: unknown) => {
        throw new StateFileError('unreadable', `state_dir ${directory} cannot be created`, {
          cause,
        })
      },
    )
    try {
      return await readFile(this.path, 'utf8')
    } catch (cause) {
      if (errorCode(cause) === 'ENOENT') return undefined
      throw new StateFileError('unreadable', `the state file ${this.path} cannot be read`, {
        cause,
      })
    }
  }
}

/**
 * Serializes an object to JSON in chunks, without the closing brace. Serializing a long record list
 * as one string would block the event loop for a second and need several times its size in memory.
 */
function* serializeInChunks(content: object): Generator<string> {
  let text = '{'
  const properties = Object.entries(content).filter(([, value]) => value !== undefined)
  for (const [index, [name, value]] of properties.entries()) {
    text += `${index === 0 ? '' : ','}${JSON.stringify(name)}:`
    if (!Array.isArray(value) || value.length <= CHUNK_ITEMS) {
      text += JSON.stringify(value)
      continue
    }
    for (let offset = 0; offset < value.length; offset += CHUNK_ITEMS) {
      const items = JSON.stringify(value.slice(offset, offset + CHUNK_ITEMS)).slice(1, -1)
      yield `${offset === 0 ? `${text}[` : ','}${items}`
    }
    text = ']'
  }
  yield text
}
