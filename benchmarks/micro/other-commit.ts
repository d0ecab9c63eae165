import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BenchError } from '../bench-error.ts'

/**
 * Checks out another commit into a temporary Git worktree and copies the current microbenchmarks
 * into it. The worktree is removed when the process exits.
 *
 *     piko-micro-…/tree/src/               from the other commit
 *                       benchmarks/micro/  from this checkout, so both run the same benchmarks
 *                       node_modules       symlink to this checkout's node_modules
 */
export function checkOutBaseline(commit: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'piko-micro-'))
  const tree = join(directory, 'tree')
  process.once('exit', () => {
    git('worktree', 'remove', '--force', tree)
    rmSync(directory, { recursive: true, force: true })
  })
  try {
    git('worktree', 'add', '--detach', tree, commit)
  } catch (cause) {
    throw new BenchError(`cannot check out ${commit}`, { cause })
  }
  const micro = join(tree, 'benchmarks', 'micro')
  rmSync(micro, { recursive: true, force: true })
  cpSync(import.meta.dirname, micro, { recursive: true })
  symlinkSync(resolve('node_modules'), join(tree, 'node_modules'))
  return tree
}

function git(...args: readonly string[]): void {
  execFileSync('git', args, { stdio: 'ignore' })
}
