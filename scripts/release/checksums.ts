import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sha256 } from './archive.ts'
import { ScriptError } from './tools.ts'

export const CHECKSUMS_FILE = 'checksums.txt'

export function writeChecksums(directory: string): void {
  writeFileSync(join(directory, CHECKSUMS_FILE), computeChecksums(directory))
}

/** Throws if the build did not finish, or if a file was changed, added or removed since then. */
export function verifyChecksums(directory: string): void {
  const file = join(directory, CHECKSUMS_FILE)
  if (!existsSync(file)) throw new ScriptError(`${file} is missing; run make release`)
  if (readFileSync(file, 'utf8') !== computeChecksums(directory)) {
    throw new ScriptError(`the release's files do not match ${file}; run make release`)
  }
}

/** Hashes all files except for the checksums and their signatures, in the format of sha256sum. */
function computeChecksums(directory: string): string {
  return readdirSync(directory)
    .filter((name) => !name.startsWith(CHECKSUMS_FILE))
    .sort()
    .map((name) => `${sha256(readFileSync(join(directory, name)))}  ${name}\n`)
    .join('')
}
