import { chmodSync, copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { writeTarGz, writeZip } from './archive.ts'
import { allLicences, LICENCES } from './licences.ts'
import { withoutSignature } from './mach-o-signature.ts'
import { hostBuild, nodeBinary, type NodeBuild, type Target, TARGETS } from './node-builds.ts'
import { hasTool, need, outputOf, run } from './tools.ts'

/** The sentinel in the Node binary that records whether a program has been injected. */
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2'
const PACK_WITH = ['LICENSE', 'CHANGELOG.md'] as const

/**
 * Builds standalone executables for six platforms on a Linux host, by injecting the bundle into
 * Node (single executable applications, SEA). They have no V8 snapshot or code cache, because those
 * can only be generated on the target platform.
 */
export async function buildExecutables(
  version: string,
  { bundle, work, out, only }: { bundle: string; work: string; out: string; only?: string },
): Promise<string[]> {
  const targets = TARGETS.filter(({ os, arch }) => only === undefined || only === `${os}-${arch}`)
  if (targets.some(({ os }) => os === 'win')) need('zip', 'apt-get install zip')
  for (const { os, arch } of targets) if (os === 'linux') need(stripOf(arch), stripRemedy(arch))
  const bundled = readFileSync(join(dirname(bundle), LICENCES), 'utf8')
  const files = []
  for (const target of targets) {
    const host = hostBuild(target.version)
    const blob = makeBlob(host, bundle, work)
    // Node's licence is the same on all platforms, but the Windows packages don't include it.
    const licences = allLicences(bundled, host)
    files.push(await pack(target, { version, blob, licences, work, out }))
  }
  return files
}

/**
 * Converts the bundle into the SEA blob that is injected into the Node binary. A blob is only
 * guaranteed to work with the Node version that generated it.
 */
function makeBlob(host: NodeBuild, bundle: string, work: string): string {
  mkdirSync(work, { recursive: true })
  const config = join(work, 'sea.json')
  // Node embeds this path in the blob, so it must not depend on the build directory.
  copyFileSync(bundle, join(work, 'piko.cjs'))
  const settings = {
    main: 'piko.cjs',
    output: 'piko.blob',
    disableExperimentalSEAWarning: true,
    useSnapshot: false,
    useCodeCache: false,
  }
  writeFileSync(config, JSON.stringify(settings))
  outputOf(nodeBinary(host), ['--experimental-sea-config', 'sea.json'], work)
  return join(work, 'piko.blob')
}

interface PackOptions {
  readonly version: string
  readonly blob: string
  /** The licence texts of Node and the bundled packages. */
  readonly licences: string
  readonly work: string
  readonly out: string
}

async function pack(
  target: Target,
  { version, blob, licences, work, out }: PackOptions,
): Promise<string> {
  const { os, arch } = target
  const folder = join(work, `${os}-${arch}`)
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  const program = os === 'win' ? 'piko.exe' : 'piko'
  const executable = join(folder, program)
  copyFileSync(nodeBinary(target), executable)
  chmodSync(executable, 0o755)
  if (os === 'linux') run(stripOf(arch), [executable])
  // As Node's SEA docs describe: remove the signature, inject, and then sign on a Mac.
  if (os === 'darwin') writeFileSync(executable, withoutSignature(readFileSync(executable)))
  await inject(executable, blob, os)
  for (const file of PACK_WITH) copyFileSync(file, join(folder, file))
  writeFileSync(join(folder, LICENCES), licences)
  const packed = [program, ...PACK_WITH, LICENCES]
  const name = `piko_${version}_${os}_${arch}`
  const archive = join(out, os === 'win' ? `${name}.zip` : `${name}.tar.gz`)
  if (os === 'win') writeZip(archive, folder, packed)
  else writeTarGz(archive, folder, packed)
  return archive
}

async function inject(executable: string, blob: string, os: Target['os']): Promise<void> {
  const { inject: put } = createRequire(import.meta.url)('postject') as {
    inject: (
      file: string,
      name: string,
      data: Buffer,
      options: { sentinelFuse: string; machoSegmentName?: string },
    ) => Promise<void>
  }
  await put(executable, 'NODE_SEA_BLOB', readFileSync(blob), {
    sentinelFuse: FUSE,
    ...(os === 'darwin' && { machoSegmentName: 'NODE_SEA' }),
  })
}

/** Returns the `strip` command for binaries of an architecture. */
export function stripOf(arch: Target['arch']): string {
  const own = process.arch === arch
  const name = `${arch === 'arm64' ? 'aarch64' : 'x86_64'}-linux-gnu-strip`
  return own && !hasTool(name) ? 'strip' : name
}

export function stripRemedy(arch: Target['arch']): string {
  const own = process.arch === arch
  const cross = arch === 'arm64' ? 'binutils-aarch64-linux-gnu' : 'binutils-x86-64-linux-gnu'
  return `apt-get install ${own ? 'binutils' : cross}`
}
