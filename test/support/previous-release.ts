import { spawnSync } from 'node:child_process'
import { ROOT } from '../releases/build.ts'
import { releases } from '../releases/releases.ts'

/** The releases from which the tests upgrade a cluster: the last two that are recorded. */
export const PREVIOUS_RELEASES = releases().slice(-2)

/** The reason why one of them cannot be built; undefined when all can. */
export function whyNoPreviousRelease(): string | undefined {
  for (const { commit } of PREVIOUS_RELEASES) {
    const { status, error } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], {
      cwd: ROOT,
      stdio: 'ignore',
    })
    if (status === 0) continue
    return `commit ${commit.slice(0, 12)} is not in this clone${error ? ': no git' : ''}`
  }
  return undefined
}
