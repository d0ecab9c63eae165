import { hash } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, join } from 'node:path'
import { isSea } from 'node:sea'
import { BUNDLE_PLATFORM, type ReleaseFile } from '#io/release/release-signature.ts'
import { getBundleSource } from '#io/release/build-info.ts'
import { isReleaseVersion } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { UsageError } from '#io/command/usage.ts'

export interface Build {
  readonly version: string
  readonly files: readonly ReleaseFile[]
}

/** Captures the version and the architecture. Only Linux has updates. */
const EXECUTABLE_NAME = /^piko_([\w.-]+)_linux_(x64|arm64)(?:\.tar\.gz)?$/
const BUNDLE_NAME = /^piko(?:_[\w.-]+)?\.cjs$/
/** The build metadata that scripts/bundle-program.ts inlines. */
const BUNDLE_VERSION = /JSON\.parse\('\{"version":"([^"]+)"/

/** Describes the files that a node serves if it runs this same program. */
export function describeRunningBuild(): Build {
  const source = getBundleSource()
  if (source === undefined)
    throw new UsageError(
      'this program runs from source files; name a build, such as build/piko.cjs',
    )
  const files = [describeFile(`piko_${VERSION}.cjs`, BUNDLE_PLATFORM, Buffer.from(source))]
  if (isSea() && process.platform === 'linux') {
    const name = `piko_${VERSION}_linux_${process.arch}`
    files.push(describeFile(name, `linux-${process.arch}`, readFileSync(process.execPath)))
  }
  return { version: VERSION, files }
}

/** Describes a bundle, an executable, or a directory of them, without running any. */
export function describeBuild(path: string): Build {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) throw new UsageError(`${path} does not exist`)
  if (!stats.isDirectory()) return describeProgram(path)
  const builds = readdirSync(path)
    .filter((name) => EXECUTABLE_NAME.test(name) || BUNDLE_NAME.test(name))
    .toSorted()
    .map((name) => describeProgram(join(path, name)))
  const [version, otherVersion] = new Set(builds.map((build) => build.version))
  if (version === undefined) throw new UsageError(`${path} contains no build of Piko for Linux`)
  if (otherVersion !== undefined)
    throw new UsageError(`${path} contains both ${version} and ${otherVersion}; sign one at a time`)
  return { version, files: builds.flatMap(({ files }) => files) }
}

function describeProgram(path: string): Build {
  const bytes = readFileSync(path)
  const [name, executableVersion = '', arch] = EXECUTABLE_NAME.exec(basename(path)) ?? []
  if (name !== undefined && isReleaseVersion(executableVersion))
    return { version: executableVersion, files: [describeFile(name, `linux-${arch}`, bytes)] }
  const isScript = bytes.toString('latin1', 0, 2) === '#!'
  const version = isScript ? (BUNDLE_VERSION.exec(bytes.toString())?.[1] ?? '') : ''
  if (!isReleaseVersion(version))
    throw new UsageError(
      `${path} is neither piko.cjs nor a file that "make release" built for Linux`,
    )
  return { version, files: [describeFile(`piko_${version}.cjs`, BUNDLE_PLATFORM, bytes)] }
}

function describeFile(name: string, platform: string, bytes: Buffer): ReleaseFile {
  return { name, platform, size: bytes.length, sha256: hash('sha256', bytes) }
}
