import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { captureOutput, run, ScriptError } from './tools.ts'

export const DEBIAN = { suite: 'bookworm', version: '12' } as const

export interface DebianPackage {
  readonly name: string
  readonly version: string
  readonly architecture: string
  /** The source package. Debian's advisories name `glibc`, for example, and not `libc6`. */
  readonly source: { readonly name: string; readonly version: string }
}

/** Each source names this keyring, because apt does not trust it by default on Ubuntu. */
const KEYRING = '/usr/share/keyrings/debian-archive-keyring.gpg'
/** The main archive receives security fixes only at point releases. */
const APT_SOURCES = [
  `debian ${DEBIAN.suite}`,
  `debian ${DEBIAN.suite}-updates`,
  `debian-security ${DEBIAN.suite}-security`,
].map((source) => `deb [signed-by=${KEYRING}] http://deb.debian.org/${source} main`)

/** Extracts packages and their dependencies into `root`, without running their install scripts. */
export function extractPackages(
  root: string,
  architecture: string,
  names: readonly string[],
): void {
  if (!existsSync(KEYRING)) {
    throw new ScriptError(`${KEYRING} is missing; apt-get install debian-archive-keyring`)
  }
  run('mmdebstrap', [
    '--quiet',
    '--variant=extract',
    // Keep the .deb files for writeDpkgStatus.
    '--skip=cleanup/apt/cache',
    `--architectures=${architecture}`,
    `--include=${names.join(',')}`,
    DEBIAN.suite,
    root,
    ...APT_SOURCES,
  ])
  writeDpkgStatus(root)
}

/** Records the extracted packages in dpkg's database, which is where scanners look for them. */
function writeDpkgStatus(root: string): void {
  const cache = join(root, 'var/cache/apt/archives')
  const entries = readdirSync(cache)
    .filter((file) => file.endsWith('.deb'))
    .sort()
    .map((file) => captureOutput('dpkg-deb', ['--field', join(cache, file)]))
    .map((control) => `${control.replace(/^Package: .*/m, '$&\nStatus: install ok installed')}\n\n`)
  if (entries.length === 0) throw new Error(`mmdebstrap left no packages in ${cache}`)
  const database = join(root, 'var/lib/dpkg')
  rmSync(database, { recursive: true, force: true })
  mkdirSync(database)
  writeFileSync(join(database, 'status'), entries.join(''))
}

/** Lists the packages in the dpkg database of a root filesystem. */
export function listDebianPackages(root: string): DebianPackage[] {
  const fields = ['Package', 'Version', 'Architecture', 'source:Package', 'source:Version']
  const output = captureOutput('dpkg-query', [
    `--admindir=${join(root, 'var/lib/dpkg')}`,
    `--showformat=${fields.map((field) => `\${${field}}`).join(' ')}\n`,
    '--show',
  ])
  return output.split('\n').map((line) => {
    const [name = '', version = '', architecture = '', sourceName = '', sourceVersion = ''] =
      line.split(' ')
    return { name, version, architecture, source: { name: sourceName, version: sourceVersion } }
  })
}
