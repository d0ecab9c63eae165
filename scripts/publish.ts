import { publishGitHubRelease } from './publish/github-release.ts'
import { publishToNpm } from './publish/npm-registry.ts'
import { pushRelease, tagLatest } from './publish/oci-registry.ts'
import { signRelease } from './publish/sign-release.ts'
import { verifyChecksums } from './release/checksums.ts'
import { readReleaseSettings, type ReleaseSettings } from './release/release-settings.ts'
import { runScript, ScriptError } from './release/tools.ts'

/**
 * Runs one step of publishing what `make release` built. The release workflow runs the steps in
 * this order, and each can be repeated. This script imports no npm package, so that the job with
 * the credentials does not have to install any.
 */
const STEPS = new Map<string, (release: ReleaseSettings) => void>([
  ['push', pushRelease],
  ['sign', signRelease],
  ['latest', tagLatest],
  ['github', publishGitHubRelease],
  ['npm', publishToNpm],
])

await runScript(() => {
  const [name = '', version = '', directory = 'dist/release'] = process.argv.slice(2)
  const step = STEPS.get(name)
  if (step === undefined) {
    throw new ScriptError(`usage: publish.ts ${[...STEPS.keys()].join('|')} VERSION [DIRECTORY]`)
  }
  const release = readReleaseSettings(version, directory)
  verifyChecksums(directory)
  step(release)
})
