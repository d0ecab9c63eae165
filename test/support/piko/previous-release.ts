import { spawnSync } from 'node:child_process'
import { ROOT } from '../../releases/build.ts'
import { releases } from '../../releases/releases.ts'

/** The releases from which the tests upgrade a cluster: the latest, or all on request. */
export const PREVIOUS_RELEASES =
  process.env['PIKO_TEST_ALL'] === '1' ? releases() : releases().slice(-1)

/** The reason why a release cannot be built; undefined when all can. */
export function whyNoPreviousRelease(): string | undefined {
  for (const { commit } of releases()) {
    const { status, error } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], {
      cwd: ROOT,
      stdio: 'ignore',
    })
    if (status === 0) continue
    return `commit ${commit.slice(0, 12)} is not in this clone${error ? ': no git' : ''}`
  }
  return undefined
}
