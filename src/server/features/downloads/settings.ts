import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { path } from '../../../config/schema/file-fields.ts'
import { bytes, flag } from '../../../config/schema/number-fields.ts'
import { type ConfigOf, type Diagnostic, section } from '../../../config/schema/section.ts'
import { toError } from '../../../std/errors.ts'
import { VERSION } from '../../../std/version.ts'

export const downloadsSection = section(
  {
    enabled: flag({
      reload: true,
      help:
        'Whether the node hands out the program and /piko/v1/install.sh to everybody, over HTTPS ' +
        'at upstream.public_url.',
    }),
    dir: path({
      ifEmpty: 'harmless',
      reload: true,
      help:
        'Folder with checksums.txt and the executables that make release built for this version, ' +
        'for machines without Node.',
    }),
    maxRate: bytes({
      default: '8MiB',
      min: 65_536,
      reload: true,
      help: 'Bytes per second that all downloads from this node share.',
    }),
  },
  { help: 'The program, for the machines of agents.' },
)

export type DownloadsConfig = ConfigOf<typeof downloadsSection>

interface DownloadSettings {
  readonly downloads: DownloadsConfig
  readonly upstream: { readonly publicUrl: string }
}

/** The URL below which the node hands out the program, without a last slash; undefined if off. */
export function downloadUrlOf({ downloads, upstream }: DownloadSettings): string | undefined {
  if (!downloads.enabled || !URL.canParse(upstream.publicUrl)) return undefined
  const { protocol, hostname, origin, pathname } = new URL(upstream.publicUrl)
  if (protocol !== 'https:' || hostname.includes('*')) return undefined
  return origin + pathname.replace(/\/+$/, '')
}

export function* downloadMistakes(settings: DownloadSettings): Iterable<Diagnostic> {
  if (!settings.downloads.enabled || downloadUrlOf(settings) !== undefined) return
  const needs = 'upstream.public_url with https and one host, such as https://piko.example.com'
  yield { at: 'downloads', text: `downloads.enabled needs ${needs}` }
}

/** The list of a release, in the format of `sha256sum`. */
export const CHECKSUMS = 'checksums.txt'

const EXECUTABLE = /^([\da-f]{64}) [ *](piko_([\w.-]+)_[a-z]+_(?:x64|arm64)\.(?:tar\.gz|zip))\r?$/gm

/** The executables of this version that the checksums of a release list. */
export function listedExecutables(checksums: string): { name: string; sha256: string }[] {
  return [...checksums.matchAll(EXECUTABLE)].flatMap(([, sha256 = '', name = '', version]) =>
    version === VERSION ? [{ name, sha256 }] : [],
  )
}

/** Only a warning: a folder that an upgrade has left behind must not keep a node from starting. */
export function* downloadWarnings({ enabled, dir }: DownloadsConfig): Iterable<Diagnostic> {
  if (!enabled || dir === '') return
  let reason = `${CHECKSUMS} lists none of version ${VERSION}`
  try {
    if (listedExecutables(readFileSync(join(dir, CHECKSUMS), 'utf8')).length > 0) return
  } catch (error) {
    reason = toError(error).message
  }
  yield { at: 'downloads', text: `downloads.dir has no executables to hand out: ${reason}` }
}
