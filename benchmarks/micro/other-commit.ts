import { execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { BenchError } from '../bench-error.ts'

/**
 * Checks out the sources of another commit with the micro-benchmarks of this one. The folder is
 * removed when the process exits:
 *
 *     piko-micro-…/src/               of the other commit
 *                  benchmarks/micro/  of this checkout, so that both run the same files
 *                  node_modules       → that of this checkout
 */
export function checkOutOther(commit: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'piko-micro-'))
  const tree = join(folder, 'tree')
  process.once('exit', () => {
    git('worktree', 'remove', '--force', tree)
    rmSync(folder, { recursive: true, force: true })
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
