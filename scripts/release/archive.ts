import { createHash } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { outputOf, sourceDate } from './tools.ts'

/** Returns the GNU tar flags that make an archive reproducible. */
function stableTar(): string[] {
  return [
    '--sort=name',
    '--format=posix',
    '--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime',
    `--mtime=@${sourceDate()}`,
    '--owner=0',
    '--group=0',
    '--numeric-owner',
  ]
}

/** Writes a tar archive of the named entries in a directory. */
export function writeTar(file: string, folder: string, names: readonly string[]): void {
  rmSync(file, { force: true })
  outputOf('tar', [...stableTar(), '-cf', resolve(file), '-C', folder, ...names])
}

/** Writes a gzipped tar archive of the named entries in a directory. */
export function writeTarGz(file: string, folder: string, names: readonly string[]): void {
  writeTar(file, folder, names)
  writeFileSync(file, gzipSync(readFileSync(file), { level: 9 }))
}

/** Writes a zip archive of the named entries in a directory. */
export function writeZip(file: string, folder: string, names: readonly string[]): void {
  rmSync(file, { force: true })
  outputOf('touch', ['-d', `@${sourceDate()}`, ...names], folder)
  outputOf('env', ['TZ=UTC', 'zip', '-X', '-q', '-9', resolve(file), ...names], folder)
}

export function sha256(data: string | Uint8Array): string {
  return createHash('sha256').update(data).digest('hex')
}
