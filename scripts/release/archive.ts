import { createHash } from 'node:crypto'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { captureOutput, getSourceDateEpoch } from './tools.ts'

/** Returns the GNU tar flags that make an archive reproducible. */
function getReproducibleTarFlags(): string[] {
  return [
    '--sort=name',
    '--format=posix',
    '--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime',
    `--mtime=@${getSourceDateEpoch()}`,
    '--owner=0',
    '--group=0',
    '--numeric-owner',
  ]
}

/** Writes a tar archive of the named entries in a directory. */
export function writeTar(file: string, directory: string, names: readonly string[]): void {
  rmSync(file, { force: true })
  captureOutput('tar', [
    ...getReproducibleTarFlags(),
    '-cf',
    resolve(file),
    '-C',
    directory,
    ...names,
  ])
}

/** Writes a gzipped tar archive of the named entries in a directory. */
export function writeTarGz(file: string, directory: string, names: readonly string[]): void {
  writeTar(file, directory, names)
  writeFileSync(file, gzipSync(readFileSync(file), { level: 9 }))
}

/** Writes a zip archive of the named entries in a directory. */
export function writeZip(file: string, directory: string, names: readonly string[]): void {
  rmSync(file, { force: true })
  captureOutput('touch', ['-d', `@${getSourceDateEpoch()}`, ...names], directory)
  captureOutput('env', ['TZ=UTC', 'zip', '-X', '-q', '-9', resolve(file), ...names], directory)
}

export function sha256(data: string | Uint8Array): string {
  return createHash('sha256').update(data).digest('hex')
}
