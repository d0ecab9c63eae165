import { execFileSync } from 'node:child_process'

/**
 * Returns the commit for `piko --version`, such as `750e6f9ae2cd`, with the suffix `-changed` if
 * tracked files are modified. `PIKO_COMMIT` overrides it for builds without a git repository, such
 * as image builds. Returns undefined if neither is available.
 */
export function getBuildCommit(): string | undefined {
  const { PIKO_COMMIT: commitOverride = '' } = process.env
  if (commitOverride !== '') return commitOverride
  try {
    const commit = git('rev-parse', '--short=12', 'HEAD')
    const isDirty = git('status', '--porcelain', '--untracked-files=no') !== ''
    return isDirty ? `${commit}-changed` : commit
  } catch {
    return undefined
  }
}

function git(...args: readonly string[]): string {
  const stdio: ('ignore' | 'pipe')[] = ['ignore', 'pipe', 'ignore']
  return execFileSync('git', args, { encoding: 'utf8', stdio }).trim()
}
