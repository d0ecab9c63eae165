import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isSea } from 'node:sea'
import { bundleText } from '../../../build-info.ts'
import { VERSION } from '../../../std/version.ts'
import { CHECKSUMS, listedExecutables } from './settings.ts'

/** A build of Piko that a node offers for download. */
export interface ProgramFile {
  readonly name: string
  readonly sha256: string
  readonly byteCount: number
  read(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>
}

/** The running executable. This path still works after an upgrade has replaced the file. */
const OWN_EXECUTABLE = '/proc/self/exe'

/** Matches the chunk size of a file read stream. */
const PIECE_BYTES = 65_536

/**
 * The files that a node offers for download. Requests can only select from this list, so no name
 * from a request ever reaches the file system.
 *
 *     piko_0.5.0.cjs                the running bundle, even if embedded in an executable
 *     piko_0.5.0_linux_x64.tar.gz   from `downloads.dir`, with the checksum from checksums.txt
 *     piko_0.5.0_linux_x64          the running executable
 */
export class ProgramFiles {
  private own: Promise<ProgramFile[]> | undefined
  private listing: Promise<ProgramFile[]> | undefined

  /**
   * Lists the files. Rereads the directory each time, but concurrent calls share one read. Never
   * rejects.
   */
  async list(dir: string): Promise<readonly ProgramFile[]> {
    this.own ??= ownFiles()
    this.listing ??= releasedFiles(dir).finally(() => (this.listing = undefined))
    return (await Promise.all([this.listing, this.own])).flat()
  }
}

async function ownFiles(): Promise<ProgramFile[]> {
  const text = bundleText()
  if (text === undefined) return []
  const bytes = Buffer.from(text)
  const bundle = {
    name: `piko_${VERSION}.cjs`,
    sha256: createHash('sha256').update(bytes).digest('hex'),
    byteCount: bytes.length,
    *read() {
      for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
        yield bytes.subarray(at, at + PIECE_BYTES)
      }
    },
  }
  if (!isSea() || process.platform !== 'linux') return [bundle]
  return [bundle, ...(await ownExecutable().catch(() => []))]
}

async function ownExecutable(): Promise<ProgramFile[]> {
  const hash = createHash('sha256')
  for await (const piece of createReadStream(OWN_EXECUTABLE)) hash.update(piece as Buffer)
  const name = `piko_${VERSION}_linux_${process.arch}`
  return fileAt(OWN_EXECUTABLE, { name, sha256: hash.digest('hex') })
}

/**
 * Lists the release files in `dir`. An unreadable directory yields none; `getDownloadWarnings`
 * reports that to the operator.
 */
async function releasedFiles(dir: string): Promise<ProgramFile[]> {
  if (dir === '') return []
  const checksums = await readFile(join(dir, CHECKSUMS), 'utf8').catch(() => '')
  const files = listedExecutables(checksums).map(async (file) => fileAt(join(dir, file.name), file))
  return (await Promise.all(files)).flat()
}

/**
 * Returns an empty list if the file is missing, since operators copy only the platforms that they
 * need.
 */
async function fileAt(
  path: string,
  listed: Pick<ProgramFile, 'name' | 'sha256'>,
): Promise<ProgramFile[]> {
  const found = await stat(path).catch(() => undefined)
  if (found?.isFile() !== true || found.size === 0) return []
  const { size } = found
  return [{ ...listed, byteCount: size, read: () => createReadStream(path, { end: size - 1 }) }]
}
