import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROOT } from './build.ts'

/** A release, as its file in this folder records it. */
export interface Release {
  readonly version: string
  readonly commit: string
  /** The facts of its public surface. Only the latest release keeps them. */
  readonly facts: readonly string[]
}

/** The file of a release: a line that names the commit, and a line for each fact. */
export function releaseFile(version: string): string {
  return join(ROOT, 'test/releases', `${version}.txt`)
}

export function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, 'en', { numeric: true })
}

/** Every recorded release, the oldest first. */
export function releases(): Release[] {
  return readdirSync(join(ROOT, 'test/releases'))
    .flatMap((name) => /^(\d.*)\.txt$/.exec(name)?.[1] ?? [])
    .sort(compareVersions)
    .map((version) => {
      const [head = '', ...facts] = readFileSync(releaseFile(version), 'utf8').trim().split('\n')
      return { version, commit: head.split(' ').at(-1) as string, facts }
    })
}
