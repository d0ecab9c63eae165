import type { ReleaseManifest, ReleaseSignature } from '#io/release/release-signature.ts'
import { defineCall, parseNoBody } from '../../cluster/rpc/call.ts'
import { isExpired } from './update-records.ts'

interface ServedFile {
  readonly name: string
  readonly sha256: string
}

/** What one node offers for download. It has no files if downloads are off. */
export interface ServedBuild {
  readonly nodeId: string
  readonly version: string
  readonly files: readonly ServedFile[]
  /** Whether a rollback statement names one of the files. */
  readonly isTakenBack: boolean
  /** Whether an operator has withdrawn the version. */
  readonly isWithdrawn: boolean
}

export const SERVED_BUILD_CALL = defineCall<null, ServedBuild>({
  name: 'downloads.build',
  parse: parseNoBody,
  merge: 'primary',
})

/** Why a node does not offer a version as an update. */
export interface OfferError {
  readonly state: 'not-served' | 'unsigned'
  readonly text: string
  readonly remedy: string
}

export const TAKEN_BACK_REMEDY = 'run another release on the nodes'

/** Advises how to replace a version's signatures without dropping a key rotation. */
export function getSignRemedy(signatures: readonly ReleaseSignature[]): string {
  const rotatesKeys = signatures.some(({ manifest }) => manifest.pin_keys !== undefined)
  const command = rotatesKeys
    ? '"piko release sign --pin-keys <the same keys as before>"'
    : '"piko release sign"'
  return `sign the build that the nodes run with ${command}, then run "piko release publish"`
}

export function coversFile({ files }: ReleaseManifest, { name, sha256 }: ServedFile): boolean {
  return files.some((file) => file.name === name && file.sha256 === sha256)
}

export function coversBuild(manifest: ReleaseManifest, { version, files }: ServedBuild): boolean {
  return manifest.version === version && files.some((file) => coversFile(manifest, file))
}

/** Returns an error unless the node serves `version`, under one of that version's signatures. */
export function findOfferError(
  build: ServedBuild,
  version: string,
  signatures: readonly ReleaseSignature[],
): OfferError | undefined {
  const node = `node ${build.nodeId}`
  if (build.version !== version) {
    const remedy = 'run one version on all nodes, and roll out that version'
    return { state: 'not-served', text: `${node} serves ${build.version}, not ${version}`, remedy }
  }
  if (build.files.length === 0) {
    const remedy = 'set downloads.enabled on all nodes'
    return { state: 'not-served', text: `${node} serves no downloads`, remedy }
  }
  if (build.isTakenBack) {
    const text = `${node} serves a build of ${version} that was taken back`
    return { state: 'unsigned', text, remedy: TAKEN_BACK_REMEDY }
  }
  if (build.isWithdrawn && signatures.length === 0) {
    const remedy = `${TAKEN_BACK_REMEDY}, or publish a signature if it was withdrawn by mistake`
    return { state: 'unsigned', text: `${version} was withdrawn`, remedy }
  }
  const remedy = getSignRemedy(signatures)
  const unexpired = signatures.filter(({ manifest }) => !isExpired(manifest))
  if (unexpired.length === 0) {
    const reason = signatures.length === 0 ? 'no published signature' : 'only expired signatures'
    return { state: 'unsigned', text: `${version} has ${reason}`, remedy }
  }
  if (unexpired.some(({ manifest }) => coversBuild(manifest, build))) return undefined
  const text = `${node} serves a build of ${version} that differs from the signed one`
  return { state: 'not-served', text, remedy }
}

/** Returns a warning if some Linux devices find no signed file among those that a node serves. */
export function describeUnsignedFiles(
  manifest: ReleaseManifest,
  builds: readonly ServedBuild[],
): string | undefined {
  const names = builds
    .filter(({ version }) => version === manifest.version)
    .flatMap(({ files }) => {
      const signed = new Set(files.filter((file) => coversFile(manifest, file)).map(toProgramName))
      return files.filter((file) => !signed.has(toProgramName(file)))
    })
    .map(({ name }) => name)
    // Only Linux has updates.
    .filter((name) => /_linux_|\.cjs$/.test(name))
  if (names.length === 0) return undefined
  const nameList = [...new Set(names)].join(', ')
  return (
    `updates cannot use these served files, which the signature does not cover: ${nameList}; ` +
    "sign the release's directory, and serve it with downloads.dir"
  )
}

/** A device can update from an executable or from its archive, so both have the same name here. */
function toProgramName({ name }: ServedFile): string {
  return name.replace(/\.tar\.gz$/, '')
}
