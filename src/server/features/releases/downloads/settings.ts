import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { path } from '#io/config/schema/file-fields.ts'
import { bytes, flag } from '#io/config/schema/number-fields.ts'
import { type ConfigOf, type Diagnostic, section } from '#io/config/schema/section.ts'
import { url } from '#io/config/schema/text-fields.ts'
import { toError } from '#std/errors.ts'
import { VERSION } from '#std/version.ts'

export const downloadsSection = section(
  {
    enabled: flag({
      reload: true,
      help:
        'Whether the node serves the Piko binaries and the install script ' +
        '(/piko/v1/install.sh). They are served over HTTPS at upstream.public_url, without ' +
        'authentication.',
    }),
    dir: path({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Directory with the standalone executables for machines that do not have Node.js. It ' +
        'must contain checksums.txt and the executables that `make release` built for this ' +
        'version.',
    }),
    nodeMirror: url({
      ifEmpty: 'harmless',
      default: 'https://registry.npmjs.org',
      reload: true,
      help:
        'npm registry from which the install script downloads Node.js, on a Linux machine that ' +
        'has none. The script verifies the download against a hash that is built into Piko. ' +
        'An empty string disables the download.',
      check: (mirror) =>
        /^\w+:\/\/[^/]*@|[?#]/.test(mirror)
          ? 'node_mirror is published in install.sh, so it must have no credentials or query'
          : undefined,
    }),
    maxRate: bytes({
      default: '8MiB',
      min: 65_536,
      reload: true,
      help: 'Total bandwidth limit for downloads from this node, in bytes per second.',
    }),
  },
  { help: 'Serves Piko binaries to the machines that run agents.' },
)

export type DownloadsConfig = ConfigOf<typeof downloadsSection>

interface DownloadSettings {
  readonly downloads: DownloadsConfig
  readonly upstream: { readonly publicUrl: string }
}

/**
 * Returns the base URL for downloads, without a trailing slash, or undefined if they are disabled.
 */
export function getDownloadUrl({ downloads, upstream }: DownloadSettings): string | undefined {
  if (!downloads.enabled || !URL.canParse(upstream.publicUrl)) return undefined
  const { protocol, hostname, origin, pathname } = new URL(upstream.publicUrl)
  if (protocol !== 'https:' || hostname.includes('*')) return undefined
  return origin + pathname.replace(/\/+$/, '')
}

export function* validateDownloads(settings: DownloadSettings): Iterable<Diagnostic> {
  if (!settings.downloads.enabled || getDownloadUrl(settings) !== undefined) return
  const requirement =
    'an https:// upstream.public_url without a wildcard, such as https://piko.example.com'
  yield { at: 'downloads', text: `downloads.enabled requires ${requirement}` }
}

/** A release's checksum file, in `sha256sum` format. */
export const CHECKSUMS_FILE = 'checksums.txt'

const CHECKSUM_LINE_PATTERN =
  /^\ufeff?([\da-f]{64}) [ *](piko_([\w.-]+)_[a-z]+_(?:x64|arm64)\.(?:tar\.gz|zip))[ \t]*$/gm

/** Parses a checksum file and returns the executables that belong to this version. */
export function parseChecksums(checksums: string): { name: string; sha256: string }[] {
  return [...checksums.matchAll(CHECKSUM_LINE_PATTERN)].flatMap(
    ([, sha256 = '', name = '', version]) => (version === VERSION ? [{ name, sha256 }] : []),
  )
}

/**
 * Checks `downloads.dir`. These are only warnings, because a directory that is stale after an
 * upgrade must not prevent the node from starting.
 */
export function* getDownloadWarnings({ enabled, dir }: DownloadsConfig): Iterable<Diagnostic> {
  if (!enabled || dir === '') return
  let reason = `${CHECKSUMS_FILE} lists no files for version ${VERSION}`
  try {
    if (parseChecksums(readFileSync(join(dir, CHECKSUMS_FILE), 'utf8')).length > 0) return
  } catch (error) {
    reason = toError(error).message
  }
  yield { at: 'downloads', text: `downloads.dir has no executables to serve: ${reason}` }
}
