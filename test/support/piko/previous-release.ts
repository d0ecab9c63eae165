import { spawnSync } from 'node:child_process'
import { existsSync, renameSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Build, ROOT } from '../../releases/build.ts'
import { compareVersions, releases } from '../../releases/releases.ts'

/** The releases that tests upgrade a cluster from: the latest, or on request all from 1.2.0. */
export const PREVIOUS_RELEASES =
  process.env['PIKO_TEST_ALL'] === '1'
    ? releases().filter(({ version }) => compareVersions(version, '1.2.0') >= 0)
    : releases().slice(-1)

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

/** Builds a release once for all test files. The run removes its temporary directory at the end. */
export async function buildRelease(commit: string): Promise<{ program: string }> {
  const folder = join(tmpdir(), `piko-release-${commit}`)
  if (!existsSync(folder)) {
    const build = await Build.of(commit)
    try {
      renameSync(build.folder, folder)
    } catch (error) {
      // Another file may have finished the same build first.
      if (!existsSync(folder)) throw error
    }
  }
  return { program: join(folder, 'dist/main.js') }
}
