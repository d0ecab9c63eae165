import { createPublicKey } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { type Build, parseBuild } from '#core/protocol/updates.ts'
import { UsageError } from '#io/command/usage.ts'
import {
  decodeUnverifiedSignature,
  getProgramHash,
  parseUpdateKeys,
} from '#io/release/release-signature.ts'
import { isSignedByAny, type UpdateKey } from '#io/release/signed-document.ts'
import { type BuildFiles, describeBuild } from './describe-build.ts'

/** Larger files are not read as signatures. */
const SIGNATURE_FILE_BYTES_MAX = 65_536

export interface Programs {
  readonly builds: readonly Build[]
  /** The archives whose signature does not have the hash of their program. */
  readonly unknownArchives: readonly string[]
}

/** Identifies the programs in a build, or in a release signature that `key` made. */
export async function identifyPrograms(path: string, key: UpdateKey): Promise<Programs> {
  const { version, files, embeddedBundles } =
    (await describeSignedBuild(path, key)) ?? describeBuild(path)
  const hashes = [...files.flatMap((file) => getProgramHash(file) ?? []), ...embeddedBundles]
  if (hashes.length === 0)
    throw new UsageError(`${path} has only the hashes of archives; name the archives themselves`)
  return {
    builds: hashes.map((sha256) => ({ version, sha256 })),
    unknownArchives: files
      .filter((file) => getProgramHash(file) === undefined)
      .map(({ name }) => name),
  }
}

/** Parses `<version>@<sha256>`. Returns undefined if the argument is a path instead. */
export function parseBuildReference(argument: string): Programs | undefined {
  const [, version, sha256] = /^([^/\\@]*)@([^/\\]*)$/.exec(argument) ?? []
  if (version === undefined || existsSync(argument)) return undefined
  const build = parseBuild({ version, sha256 })
  if (build === undefined)
    throw new UsageError(`${argument} is neither a file nor <version>@<64 hexadecimal digits>`)
  return { builds: [build], unknownArchives: [] }
}

/** Returns undefined if the file is not a signature. It may have expired. */
async function describeSignedBuild(
  path: string,
  { key }: UpdateKey,
): Promise<BuildFiles | undefined> {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats?.isFile() !== true || stats.size > SIGNATURE_FILE_BYTES_MAX) return undefined
  const jws = readFileSync(path, 'utf8').trim()
  const manifest = decodeUnverifiedSignature(jws)?.manifest
  if (manifest === undefined) return undefined
  const publicPem = createPublicKey(key).export({ type: 'spki', format: 'pem' }) as string
  if (!(await isSignedByAny(jws, parseUpdateKeys(publicPem))))
    throw new UsageError(
      `${path} was not signed with --key-file; name the build itself, or give --to the ` +
        '<version>@<sha256> that "piko rollout get" prints',
    )
  return { version: manifest.version, files: manifest.files, embeddedBundles: [] }
}
