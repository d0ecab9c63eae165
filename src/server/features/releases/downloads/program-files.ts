import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isSea } from 'node:sea'
import { getBundleSource } from '#io/release/build-info.ts'
import { VERSION } from '#std/version.ts'
import { CHECKSUMS_FILE, parseChecksums } from './settings.ts'

/** A build of Piko that a node offers for download. */
export interface ProgramFile {
  readonly name: string
  readonly sha256: string
  readonly byteCount: number
  /** Reads the file from this offset to its end. */
  read(start: number): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
}

/** The running executable. This path still works after an upgrade has replaced the file. */
const SELF_EXECUTABLE = '/proc/self/exe'

/**
 * The chunk size for serving the in-memory bundle. Equal to the chunk size of a file read stream.
 */
const CHUNK_BYTES = 65_536

/**
 * The files that a node offers for download. Requests can only select from this list, so no name
 * from a request ever reaches the file system.
 *
 *     piko_2.0.0.cjs                the running bundle, even if embedded in an executable
 *     piko_2.0.0_linux_x64.tar.gz   from `downloads.dir`, with the checksum from checksums.txt
 *     piko_2.0.0_linux_x64          the running executable
 */
export class ProgramFiles {
  private runningProgramFiles: Promise<ProgramFile[]> | undefined
  private pendingListing: Promise<ProgramFile[]> | undefined

  /**
   * Lists the files. Rereads the directory each time, but concurrent calls share one read. Never
   * rejects.
   */
  async list(dir: string): Promise<readonly ProgramFile[]> {
    this.runningProgramFiles ??= listRunningProgramFiles()
    this.pendingListing ??= listReleaseFiles(dir).finally(() => (this.pendingListing = undefined))
    return (await Promise.all([this.pendingListing, this.runningProgramFiles])).flat()
  }
}

async function listRunningProgramFiles(): Promise<ProgramFile[]> {
  const text = getBundleSource()
  if (text === undefined) return []
  const bytes = Buffer.from(text)
  const bundle = {
    name: `piko_${VERSION}.cjs`,
    sha256: createHash('sha256').update(bytes).digest('hex'),
    byteCount: bytes.length,
    *read(start: number) {
      for (let offset = start; offset < bytes.length; offset += CHUNK_BYTES) {
        yield bytes.subarray(offset, offset + CHUNK_BYTES)
      }
    },
  }
  if (!isSea() || process.platform !== 'linux') return [bundle]
  return [bundle, ...(await listRunningExecutable().catch(() => []))]
}

async function listRunningExecutable(): Promise<ProgramFile[]> {
  const hash = createHash('sha256')
  for await (const chunk of createReadStream(SELF_EXECUTABLE)) hash.update(chunk as Buffer)
  const name = `piko_${VERSION}_linux_${process.arch}`
  return statProgramFile(SELF_EXECUTABLE, { name, sha256: hash.digest('hex') })
}

/**
 * Lists the release files in `dir`. Returns an empty list if the directory is unreadable;
 * `getDownloadWarnings` reports that problem to the operator.
 */
async function listReleaseFiles(dir: string): Promise<ProgramFile[]> {
  if (dir === '') return []
  const checksums = await readFile(join(dir, CHECKSUMS_FILE), 'utf8').catch(() => '')
  const files = parseChecksums(checksums).map(async (file) =>
    statProgramFile(join(dir, file.name), file),
  )
  return (await Promise.all(files)).flat()
}

/**
 * Returns the release file as a one-element list, or an empty list if it is missing. Operators copy
 * only the files for the platforms that they need.
 */
async function statProgramFile(
  path: string,
  checksumEntry: Pick<ProgramFile, 'name' | 'sha256'>,
): Promise<ProgramFile[]> {
  const stats = await stat(path).catch(() => undefined)
  if (stats?.isFile() !== true || stats.size === 0) return []
  const { size } = stats
  return [
    {
      ...checksumEntry,
      byteCount: size,
      read: (start) => createReadStream(path, { start, end: size - 1 }),
    },
  ]
}
