import { getProgramHash } from '#io/release/release-signature.ts'
import type { RecordStore } from '../../../state/records/record-store.ts'
import type { ServedBuild } from '../served-build.ts'
import {
  coversAnyProgram,
  listRollbacks,
  listSignatures,
  type PublishedRollback,
} from '../update-records.ts'

/** What the cluster knows about the programs of one version. */
export interface VersionBuilds {
  /** The hashes of the signed and the served programs. */
  readonly hashes: ReadonlySet<string>
  /** False if the release may have more programs, so that another hash proves nothing. */
  readonly hasAllHashes: boolean
  /** Includes expired statements, because a bad build stays bad. */
  readonly rollbacks: readonly PublishedRollback[]
  /** True if a rollback statement names the version, and no fixed build has been published. */
  readonly isTakenBack: boolean
}

export function describeBuilds(
  records: RecordStore,
  servedBuilds: readonly ServedBuild[],
  version: string,
): VersionBuilds {
  const manifests = listSignatures(records, version).map(({ manifest }) => manifest)
  const signedFiles = manifests.flatMap(({ files }) => files)
  // Only a signature says which program a served archive contains.
  const unsignedFiles = servedBuilds
    .flatMap((build) => (build.version === version ? build.files : []))
    .filter(({ sha256 }) => !signedFiles.some((file) => file.sha256 === sha256))
  const hashes = [...signedFiles, ...unsignedFiles].map(getProgramHash)
  const rollbacks = listRollbacks(records).filter(({ statement }) => statement.version === version)
  const badHashes = new Set(rollbacks.flatMap(({ statement }) => statement.from))
  const hasFix = manifests.some(
    (manifest) =>
      manifest.files.some((file) => getProgramHash(file) !== undefined) &&
      !coversAnyProgram(manifest, badHashes),
  )
  return {
    hashes: new Set(hashes.filter((hash) => hash !== undefined)),
    hasAllHashes: manifests.length > 0 && !hashes.includes(undefined),
    rollbacks,
    isTakenBack: rollbacks.length > 0 && !hasFix,
  }
}
