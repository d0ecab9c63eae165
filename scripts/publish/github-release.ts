import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { ReleaseSettings } from '../release/release-settings.ts'
import { requireTool, run, ScriptError, tryRun } from '../release/tools.ts'
import { readChannel } from './oci-registry.ts'

/**
 * Publishes all files as a GitHub release. The release is a draft until the last file is uploaded,
 * and a rerun completes the draft.
 */
export function publishGitHubRelease(release: ReleaseSettings): void {
  requireTool('gh', 'see https://cli.github.com')
  const { version, directory } = release
  const tag = `v${version}`
  const names = readdirSync(directory)
  const state = readState(tag, names)
  if (state === 'published') {
    process.stdout.write(`the GitHub release ${tag} is already published\n`)
    return
  }
  const channel = readChannel(release)
  const files = names.map((name) => join(directory, name))
  const flags = [
    `--title=Piko ${version}`,
    `--notes-file=${join(directory, 'notes.md')}`,
    `--prerelease=${channel === 'next'}`,
    `--latest=${channel === 'latest'}`,
    '--verify-tag',
  ]
  if (state === 'missing') {
    // Given files, gh creates a draft, uploads them and then publishes the draft.
    run('gh', ['release', 'create', tag, ...flags, ...files])
  } else {
    run('gh', ['release', 'upload', tag, '--clobber', ...files])
    run('gh', ['release', 'edit', tag, ...flags, '--draft=false'])
  }
}

/** A release that was created on GitHub's website, together with its tag, has no files yet. */
function readState(tag: string, names: readonly string[]): 'missing' | 'incomplete' | 'published' {
  const { ok, stdout, stderr } = tryRun('gh', ['release', 'view', tag, '--json=isDraft,assets'])
  if (!ok) {
    if (stderr.includes('release not found')) return 'missing'
    throw new ScriptError(`cannot read the GitHub release ${tag}: ${stderr.trim()}`)
  }
  const { isDraft, assets } = JSON.parse(stdout) as {
    isDraft: boolean
    assets: { name: string; state: string }[]
  }
  const isUploaded = (name: string): boolean =>
    assets.some((asset) => asset.name === name && asset.state === 'uploaded')
  return !isDraft && names.every(isUploaded) ? 'published' : 'incomplete'
}
