import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { sha256 } from '../release/archive.ts'
import { listCharts } from '../release/charts.ts'
import type { ReleaseSettings } from '../release/release-settings.ts'
import { captureOutput, requireTool, run, ScriptError, tryRun } from '../release/tools.ts'
import { chooseChannel, type ReleaseChannel } from './release-channel.ts'

/** Pushes the image as `<image>:<version>`, and the charts as `<image>/charts/<name>:<version>`. */
export function pushRelease(release: ReleaseSettings): void {
  const image = requireImage(release)
  const { version } = release
  requireTool('helm', 'see https://helm.sh/docs/intro/install')
  const digest = readImageDigest(release)
  const charts = listCharts(release)
  for (const { file } of charts) {
    if (!captureOutput('helm', ['show', 'values', file]).includes(` repository: ${image}\n`)) {
      throw new ScriptError(`${file} does not use ${image}; run make release with this PIKO_IMAGE`)
    }
  }
  // Push by digest first, which creates the repository. Until it exists, a registry may answer
  // "denied" instead of saying that the tag is free.
  copyImage(getImageArchive(release), `${image}@${digest}`)
  if ((findDigest(`${image}:${version}`) ?? digest) !== digest) {
    const remedy = 'release a new version, or delete that tag from the registry'
    throw new ScriptError(`${image}:${version} already holds a different build; ${remedy}`)
  }
  copyImage(`docker://${image}@${digest}`, `${image}:${version}`)
  for (const { name, file } of charts) {
    // Helm timestamps the manifest, so a second push would change the chart's digest.
    if (findChartDigest(`${image}/charts/${name}:${version}`, file) !== undefined) continue
    run('helm', ['push', file, `oci://${image}/charts`])
  }
}

/** Points the image's `latest` tag at the release, if it is the highest stable version. */
export function tagLatest(release: ReleaseSettings): void {
  const { image } = resolvePushed(release)
  if (readChannel(release) === 'latest') copyImage(`docker://${image}`, `${release.image}:latest`)
  else process.stdout.write(`${release.version} is not the highest stable version; kept latest\n`)
}

/** Returns the release's channel, given the versions of the image in the registry. */
export function readChannel(release: ReleaseSettings): ReleaseChannel {
  const output = captureOutput('skopeo', ['list-tags', `docker://${requireImage(release)}`])
  return chooseChannel(release.version, (JSON.parse(output) as { Tags: string[] }).Tags)
}

/** Returns references by digest. Throws unless the registry's tags hold this build. */
export function resolvePushed(release: ReleaseSettings): { image: string; charts: string[] } {
  const image = requireImage(release)
  const { version } = release
  const pin = (repository: string, digest: string | undefined): string => {
    if (digest !== undefined) return `${repository}@${digest}`
    throw new ScriptError(`${repository}:${version} does not hold this build; run the push step`)
  }
  const digest = readImageDigest(release)
  return {
    image: pin(image, findDigest(`${image}:${version}`) === digest ? digest : undefined),
    charts: listCharts(release).map(({ name, file }) =>
      pin(`${image}/charts/${name}`, findChartDigest(`${image}/charts/${name}:${version}`, file)),
    ),
  }
}

function requireImage({ image }: ReleaseSettings): string {
  if (image === undefined) throw new ScriptError('set PIKO_IMAGE, such as ghcr.io/example/piko')
  requireTool('skopeo', 'apt-get install skopeo')
  return image
}

function getImageArchive({ directory, version }: ReleaseSettings): string {
  const file = join(directory, `piko_${version}_oci.tar`)
  if (existsSync(file)) return `oci-archive:${file}`
  throw new ScriptError(`${file} is missing; run make release VERSION=${version}`)
}

function readImageDigest(release: ReleaseSettings): string {
  return `sha256:${sha256(captureOutput('skopeo', ['inspect', '--raw', getImageArchive(release)]))}`
}

function copyImage(source: string, reference: string): void {
  const flags = ['--quiet', '--all', '--preserve-digests', '--retry-times', '3']
  run('skopeo', ['copy', ...flags, source, `docker://${reference}`])
  process.stdout.write(`pushed ${reference}\n`)
}

/** Returns the digest of a tag, or undefined if the registry says that the tag does not exist. */
function findDigest(reference: string): string | undefined {
  const { ok, stdout, stderr } = tryRun('skopeo', ['inspect', '--raw', `docker://${reference}`])
  if (ok) return `sha256:${sha256(stdout)}`
  // This is how skopeo prints the registry's error code MANIFEST_UNKNOWN.
  if (stderr.includes('manifest unknown')) return undefined
  throw new ScriptError(`cannot read ${reference}: ${stderr.trim()}`)
}

/** Returns the digest of a tag, provided that it can be read and holds the chart in `file`. */
function findChartDigest(reference: string, file: string): string | undefined {
  const { ok, stdout } = tryRun('skopeo', ['inspect', '--raw', `docker://${reference}`])
  if (!ok) return undefined
  const { layers = [] } = JSON.parse(stdout) as { layers?: { digest: string }[] }
  const isSame = layers.length === 1 && layers[0]?.digest === `sha256:${sha256(readFileSync(file))}`
  return isSame ? `sha256:${sha256(stdout)}` : undefined
}
