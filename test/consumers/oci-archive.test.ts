import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { OciLayout } from '../../scripts/release/oci-image.ts'
import { hasTool } from '../../scripts/release/tools.ts'
import { skipTestsIf } from '../support/runner/skip-tests-if.ts'

/** The image archives of a release, read by skopeo, with which the release workflow pushes them. */

skipTestsIf(hasTool('skopeo') ? undefined : 'skopeo is not installed (apt-get install skopeo)')

/** Writes an archive with a small image for each architecture. */
function archiveOf(architectures: readonly string[]): { archive: string; folder: string } {
  const folder = mkdtempSync(join(tmpdir(), 'piko-oci-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const layout = new OciLayout(join(folder, 'layout'))
  for (const architecture of architectures) {
    const root = join(folder, architecture)
    mkdirSync(root)
    writeFileSync(join(root, 'piko'), architecture)
    layout.add(root, { architecture, config: {}, tags: [`piko:${architecture}`] })
  }
  layout.write(join(folder, 'image.tar'))
  return { archive: join(folder, 'image.tar'), folder }
}

function skopeo(...args: readonly string[]): string {
  return execFileSync('skopeo', ['--insecure-policy', ...args], { encoding: 'utf8' })
}

test('skopeo copies a two-architecture archive as one multi-arch image', () => {
  const architectures = ['amd64', 'arm64']
  const { archive, folder } = archiveOf(architectures)
  const copy = `oci:${folder}/copy:1.2.3`
  skopeo('copy', '--all', `oci-archive:${archive}`, copy)
  expect(JSON.parse(skopeo('inspect', '--raw', copy))).toMatchObject({
    mediaType: 'application/vnd.oci.image.index.v1+json',
    manifests: architectures.map((architecture) => ({ platform: { architecture, os: 'linux' } })),
  })
  for (const name of architectures) {
    const image = skopeo('--override-os', 'linux', '--override-arch', name, 'inspect', copy)
    expect(JSON.parse(image)).toMatchObject({ Architecture: name })
  }
})

test.each(['oci-archive', 'docker-archive'])('a single-image archive is a valid %s', (format) => {
  const { archive } = archiveOf(['arm64'])
  const image = skopeo('inspect', `${format}:${archive}`)
  expect(JSON.parse(image)).toMatchObject({ Architecture: 'arm64', Os: 'linux' })
})
