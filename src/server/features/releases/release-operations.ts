import {
  decodeUnverifiedSignature,
  type ReleaseManifest,
  type ReleaseSignature,
} from '#io/release/release-signature.ts'
import { decodeUnverifiedRollback } from '#io/release/rollback-statement.ts'
import { SIGNATURES_MAX } from '#core/protocol/updates.ts'
import { DAY_MS } from '#std/duration.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import { withWarning, WRITE_RESULT_PROPERTIES } from '../../admin/api/property-schemas.ts'
import {
  flag,
  formatTimestamp,
  type InferValue,
  list,
  nonEmpty,
  object,
  optional,
  stringEnum,
  text,
  time,
} from '../../admin/api/schema.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import type { NodeServices } from '../feature.ts'
import {
  describeRollback,
  publishRollback,
  rollbackSchema,
  withdrawRollback,
} from './rollback-operations.ts'
import {
  coversBuild,
  describeUnsignedFiles,
  getSignRemedy,
  SERVED_BUILD_CALL,
  type ServedBuild,
  TAKEN_BACK_REMEDY,
} from './served-build.ts'
import { SIGNATURE_BYTES_MAX } from './update-offer.ts'
import {
  coversAnyProgram,
  getTakenBackHashes,
  isExpired,
  isWithdrawn,
  listRollbacks,
  listSignatures,
  RELEASE_SIGNATURE,
  RELEASE_WITHDRAWAL,
} from './update-records.ts'
import { withdrawSignatures } from './withdraw-signatures.ts'

/** How long an expired signature is kept, so that operators and devices can see that it expired. */
const EXPIRED_RETENTION_MS = 30 * DAY_MS
/** A signature that rotates keys is kept longer, so that a late renewal keeps the rotation. */
const ROTATION_RETENTION_MS = 366 * DAY_MS

const RELEASE_PROPERTIES = {
  version: text('The signed version.'),
  key: text('The fingerprint of the signing key. Only devices can verify it.'),
  expires_at: time('When devices stop accepting the signature.'),
  files: list('The signed files.', text('A file name.')),
  replaces_keys: flag('Whether installing the release replaces the keys that a device pins.'),
}

const releaseSchema = object('Release', 'A published signature of a build.', {
  ...RELEASE_PROPERTIES,
  state: stringEnum('Whether the signature has expired, or else whether a node serves its build.', [
    'served',
    'not-served',
    'expired',
  ]),
})

export type ReleaseDocument = InferValue<typeof releaseSchema>

type ReleaseServices = Pick<NodeServices, 'records' | 'calls' | 'table'>

const listReleases = operation({
  id: 'listReleases',
  method: 'GET',
  path: '/releases',
  scope: 'read',
  resource: 'release',
  summary: 'Lists the published release signatures and rollback statements.',
  description:
    'A signature is deleted 30 days after it expires. One that replaces keys, and a rollback ' +
    'statement, are kept for a year after they expire.',
  response: object('Releases', 'The published signatures.', {
    releases: list('The signatures, with the latest expiry first.', releaseSchema),
    rollbacks: list('The rollback statements, with the latest expiry first.', rollbackSchema),
    withdrawn: list('The withdrawn versions, which `install.sh` refuses.', text('A version.')),
  }),
  respond: async ({ records, calls, table }: ReleaseServices) => {
    const { results: builds } = await gather(calls, reachableIds(table), SERVED_BUILD_CALL, null)
    const toDocument = (signature: ReleaseSignature): ReleaseDocument => {
      const { manifest } = signature
      const state = builds.some((build) => coversBuild(manifest, build)) ? 'served' : 'not-served'
      return { ...describeRelease(signature), state: isExpired(manifest) ? 'expired' : state }
    }
    return {
      releases: listSignatures(records).map(toDocument),
      rollbacks: listRollbacks(records).map(describeRollback),
      withdrawn: records
        .list(RELEASE_WITHDRAWAL)
        .map(({ key }) => key)
        .filter((version) => isWithdrawn(records, version)),
    }
  },
})

const publishRelease = operation({
  id: 'publishRelease',
  method: 'POST',
  path: '/releases',
  scope: 'write',
  resource: 'release',
  summary: 'Publishes the signature of a build that a node serves, or a rollback statement.',
  description:
    'A signature replaces any signature of the same version by the same key, unless that would ' +
    'drop a key rotation. Devices install the build only once a rollout selects them. A rollback ' +
    'statement reaches all groups at once, and withdraws the signatures of its builds.',
  body: object('ReleaseRequest', 'A signature to publish.', {
    signature: nonEmpty(
      text('The output of `piko release sign` or `piko release sign-rollback`.', {
        maxLength: SIGNATURE_BYTES_MAX,
      }),
    ),
  }),
  response: object('PublishedRelease', 'The published signature.', {
    ...RELEASE_PROPERTIES,
    changed: flag('False if this signature was already published.'),
    rollback: optional(rollbackSchema),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records, calls, table }: ReleaseServices, { body }) => {
    const jws = body.signature.trim()
    const rollback = decodeUnverifiedRollback(jws)
    if (rollback !== undefined) return publishRollback(records, { ...rollback, jws })
    const signature = decodeUnverifiedSignature(jws)
    if (signature === undefined)
      return new ApiError('invalid-request', '"signature" is not the output of "piko release sign"')
    const { manifest, keyFingerprint } = signature
    const { results: builds } = await gather(calls, reachableIds(table), SERVED_BUILD_CALL, null)
    const key = `${manifest.version}/${keyFingerprint}`
    const published = listSignatures(records, manifest.version)
    const replaced = published.find(({ recordKey }) => recordKey === key)
    const others = published.filter((other) => other !== replaced)
    const error =
      checkNotTakenBack(manifest, builds, getTakenBackHashes(records)) ??
      checkManifest(manifest, builds, published) ??
      checkRotationKept(signature, replaced?.manifest) ??
      checkSize([jws, ...others.map((other) => other.jws)])
    if (error !== undefined) return error
    const endsAtMs = manifest.exp * 1_000
    const expiresAtMs =
      endsAtMs + (manifest.pin_keys === undefined ? EXPIRED_RETENTION_MS : ROTATION_RETENTION_MS)
    const result = await records.put(RELEASE_SIGNATURE, key, { jws, endsAtMs }, expiresAtMs)
    if (records.has(RELEASE_WITHDRAWAL, manifest.version))
      await records.delete(RELEASE_WITHDRAWAL, manifest.version)
    const warned = [
      describeUnsignedFiles(manifest, builds),
      describeKeyConflict(manifest, others),
      describeChangedRotation(manifest, replaced?.manifest),
    ].reduce(withWarning, result)
    return { ...describeRelease(signature), changed: replaced?.jws !== jws, ...warned }
  },
})

const withdrawRelease = operation({
  id: 'withdrawRelease',
  method: 'DELETE',
  path: '/releases/{version}',
  scope: 'write',
  resource: 'release',
  summary: 'Withdraws the signatures of a version.',
  description:
    'Nodes stop serving the signatures, but a copy stays valid until it expires. Devices that ' +
    'have installed the version keep it. Without `key`, nodes that run the version also refuse ' +
    'downloads and `install.sh` until a signature is published, even if it never had one.',
  params: { version: text('The signed version.', { maxLength: 64 }) },
  query: {
    key: optional(nonEmpty(text('Withdraws only the signature with this key fingerprint.'))),
  },
  response: object('WithdrawnRelease', 'The withdrawn signatures.', {
    keys: list('The keys whose signatures were withdrawn.', text('A fingerprint.')),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records, calls, table }: ReleaseServices, { params, query: { key } }) => {
    const { version } = params
    const signatures = listSignatures(records, version).filter(
      ({ keyFingerprint }) => key === undefined || key === keyFingerprint,
    )
    const isInstallable = async (): Promise<boolean> => {
      const { results: builds } = await gather(calls, reachableIds(table), SERVED_BUILD_CALL, null)
      const isServed = builds.some((build) => build.version === version && build.files.length > 0)
      return isServed && !isWithdrawn(records, version)
    }
    if (signatures.length === 0 && (key !== undefined || !(await isInstallable()))) {
      const signer = key === undefined ? '' : ` by the key ${JSON.stringify(key)}`
      return new ApiError('not-found', `${JSON.stringify(version)} has no signature${signer}`)
    }
    const keys = signatures.map(({ keyFingerprint }) => keyFingerprint)
    if (key !== undefined)
      return { keys, ...(await records.delete(RELEASE_SIGNATURE, `${version}/${key}`)) }
    return { keys, ...(await withdrawSignatures(records, version, signatures)) }
  },
})

export const RELEASE_OPERATIONS = [listReleases, publishRelease, withdrawRelease, withdrawRollback]

function describeRelease({
  manifest,
  keyFingerprint,
}: ReleaseSignature): Omit<ReleaseDocument, 'state'> {
  return {
    version: manifest.version,
    key: keyFingerprint,
    expires_at: formatTimestamp(manifest.exp * 1_000),
    files: manifest.files.map(({ name }) => name),
    replaces_keys: manifest.pin_keys !== undefined,
  }
}

function checkManifest(
  manifest: ReleaseManifest,
  builds: readonly ServedBuild[],
  published: readonly ReleaseSignature[],
): ApiError | undefined {
  if (isExpired(manifest)) {
    const expiry = formatTimestamp(manifest.exp * 1_000)
    const flags = manifest.pin_keys === undefined ? '' : ', with the same --pin-keys'
    return new ApiError(
      'invalid-request',
      `the signature expired at ${expiry}; sign the build again${flags}`,
    )
  }
  if (builds.some((build) => coversBuild(manifest, build))) return undefined
  if (builds.every(({ files }) => files.length === 0))
    return new ApiError('not-configured', 'no node serves downloads; set downloads.enabled')
  const versions = new Set(builds.map(({ version }) => version))
  return new ApiError(
    'conflict',
    versions.has(manifest.version)
      ? `the nodes serve a build of ${manifest.version} with other hashes; ` +
          getSignRemedy(published)
      : `the signature is for ${manifest.version}, but the nodes serve ` +
          `${[...versions].join(' and ')}; run the signed version on the nodes first`,
  )
}

function checkNotTakenBack(
  manifest: ReleaseManifest,
  builds: readonly ServedBuild[],
  takenBack: ReadonlySet<string>,
): ApiError | undefined {
  const isTakenBack =
    coversAnyProgram(manifest, takenBack) ||
    builds.some((build) => build.isTakenBack && coversBuild(manifest, build))
  if (!isTakenBack) return undefined
  return new ApiError(
    'conflict',
    `a rollback statement has taken back this build of ${manifest.version}; ${TAKEN_BACK_REMEDY}`,
  )
}

function checkRotationKept(
  { manifest, keyFingerprint }: ReleaseSignature,
  replaced: ReleaseManifest | undefined,
): ApiError | undefined {
  if (replaced?.pin_keys === undefined || manifest.pin_keys !== undefined) return undefined
  return new ApiError(
    'conflict',
    'the published signature by this key rotates keys, and this one does not; sign again with ' +
      'the same --pin-keys, or cancel the rotation with ' +
      `"piko release withdraw ${manifest.version} --key ${keyFingerprint}"`,
  )
}

function describeChangedRotation(
  manifest: ReleaseManifest,
  replaced: ReleaseManifest | undefined,
): string | undefined {
  if (replaced?.pin_keys === undefined || replaced.pin_keys === manifest.pin_keys) return undefined
  return (
    'the replaced signature had different --pin-keys; devices that have already installed ' +
    `${manifest.version} keep those keys`
  )
}

function checkSize(signatures: readonly string[]): ApiError | undefined {
  if (signatures.length <= SIGNATURES_MAX && signatures.join('').length <= SIGNATURE_BYTES_MAX)
    return undefined
  return new ApiError(
    'limit-reached',
    `a version can have ${SIGNATURES_MAX} signatures, of ${SIGNATURE_BYTES_MAX} bytes in total; ` +
      'remove one with "piko release withdraw <version> --key <fingerprint>"',
  )
}

function describeKeyConflict(
  manifest: ReleaseManifest,
  others: readonly ReleaseSignature[],
): string | undefined {
  const signers = others
    .filter((other) => !isExpired(other.manifest) && other.manifest.pin_keys !== manifest.pin_keys)
    .map(({ keyFingerprint }) => keyFingerprint)
  if (signers.length === 0) return undefined
  return (
    `the signatures by ${signers.join(', ')} have different --pin-keys, so a device that pins ` +
    'several of the signers may keep an old key; sign each with the same --pin-keys'
  )
}
