import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BUNDLE } from '../support/piko/running-program.ts'

/** Builds the program at a commit, and returns the path of its bundle. */
export function bundleCommit(commit: string): string {
  const cwd = mkdtempSync(join(tmpdir(), 'piko-commit-'))
  execFileSync('git', ['clone', '--quiet', '--shared', '--no-checkout', '.', cwd])
  execFileSync('git', ['checkout', '--quiet', '--detach', commit], { cwd })
  symlinkSync(resolve('node_modules'), join(cwd, 'node_modules'))
  execFileSync(process.execPath, ['--import', 'tsx', 'scripts/bundle.ts'], { cwd })
  return join(cwd, BUNDLE)
}

/** Returns the source of a program that installs normally, but runs `code` first as a service. */
export function patchProgram(code: string): string {
  return readFileSync(BUNDLE, 'utf8').replace('\n', `\nif (process.env.NOTIFY_SOCKET) {${code}}\n`)
}
