import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { isSea } from 'node:sea'
import { BUNDLE_PLATFORM, type ReleaseFile } from '#io/release/release-signature.ts'
import { getBundleSource } from '#io/release/build-info.ts'
import { isReleaseVersion } from '#core/protocol/updates.ts'
import { VERSION } from '#std/version.ts'
import { UsageError } from '#io/command/usage.ts'

export interface BuildFiles {
  readonly version: string
  readonly files: readonly ReleaseFile[]
  /** The hashes of the bundles inside the executables, which a node that runs one also serves. */
  readonly embeddedBundles: readonly string[]
}

/** Captures the version and the architecture. Only Linux has updates. */
const EXECUTABLE_NAME = /^piko_([\w.-]+)_linux_(x64|arm64)(?:\.tar\.gz)?$/
const BUNDLE_NAME = /^piko(?:_[\w.-]+)?\.cjs$/
/** The build metadata that scripts/bundle-program.ts inlines. */
const BUNDLE_VERSION = /JSON\.parse\('\{"version":"([^"]+)"/
/** The first and last bytes that scripts/bundle-chunks.ts writes. */
const BUNDLE_START = '#!/usr/bin/env node\n(function program() {'
const BUNDLE_END = "\nload('./main.js');\n})();\n"

/** Describes the files that a node serves if it runs this same program. */
export function describeRunningBuild(): BuildFiles {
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
  return { version: VERSION, files, embeddedBundles: [] }
}

/** Describes a bundle, an executable, or a directory of them, without running any. */
export function describeBuild(path: string): BuildFiles {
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
  return {
    version,
    files: builds.flatMap(({ files }) => files),
    embeddedBundles: builds.flatMap(({ embeddedBundles }) => embeddedBundles),
  }
}

function describeProgram(path: string): BuildFiles {
  const bytes = readFileSync(path)
  const [name, executableVersion = '', arch] = EXECUTABLE_NAME.exec(basename(path)) ?? []
  if (name !== undefined && isReleaseVersion(executableVersion)) {
    const file = describeFile(name, `linux-${arch}`, bytes)
    const isArchive = name.endsWith('.tar.gz')
    const executable = isArchive ? extractExecutable(path) : bytes
    return {
      version: executableVersion,
      files: [isArchive ? { ...file, program_sha256: hash('sha256', executable) } : file],
      embeddedBundles: hashEmbeddedBundle(executable),
    }
  }
  const isScript = bytes.toString('latin1', 0, 2) === '#!'
  const version = isScript ? (BUNDLE_VERSION.exec(bytes.toString())?.[1] ?? '') : ''
  if (!isReleaseVersion(version))
    throw new UsageError(
      `${path} is neither piko.cjs nor a file that "make release" built for Linux; an ` +
        'executable must have a name such as piko_1.2.3_linux_x64',
    )
  const files = [describeFile(`piko_${version}.cjs`, BUNDLE_PLATFORM, bytes)]
  return { version, files, embeddedBundles: [] }
}

/** Uses the same command as a device, so that both get the same bytes. */
function extractExecutable(archive: string): Buffer {
  const { error, status, stdout } = spawnSync('tar', ['-xzOf', resolve(archive), 'piko'], {
    maxBuffer: Infinity,
  })
  if (error !== undefined)
    throw new UsageError(`cannot run tar to read ${archive}: ${error.message}`)
  if (status !== 0) throw new UsageError(`${archive} is not an archive with the program "piko"`)
  return stdout
}

function hashEmbeddedBundle(executable: Buffer): string[] {
  const start = executable.indexOf(BUNDLE_START)
  const end = start === -1 ? -1 : executable.indexOf(BUNDLE_END, start)
  return end === -1 ? [] : [hash('sha256', executable.subarray(start, end + BUNDLE_END.length))]
}

function describeFile(name: string, platform: string, bytes: Buffer): ReleaseFile {
  return { name, platform, size: bytes.length, sha256: hash('sha256', bytes) }
}
