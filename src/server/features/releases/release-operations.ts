import {
  decodeUnverifiedSignature,
  type ReleaseManifest,
  type ReleaseSignature,
} from '#io/release/release-signature.ts'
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
  coversBuild,
  coversFile,
  SERVED_BUILD_CALL,
  type ServedBuild,
  SIGN_REMEDY,
} from './served-build.ts'
import { SIGNATURE_BYTES_MAX } from './update-offer.ts'
import { isExpired, listSignatures, RELEASE_SIGNATURE } from './update-records.ts'

/** How long an expired signature is kept, so that operators and devices can see that it expired. */
const EXPIRED_RETENTION_MS = 30 * DAY_MS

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
  summary: 'Lists the published release signatures.',
  description: 'A signature is deleted 30 days after it expires.',
  response: object('Releases', 'The published signatures.', {
    releases: list('The signatures, with the latest expiry first.', releaseSchema),
  }),
  respond: async ({ records, calls, table }: ReleaseServices) => {
    const { results: builds } = await gather(calls, reachableIds(table), SERVED_BUILD_CALL, null)
    const toDocument = (signature: ReleaseSignature): ReleaseDocument => {
      const { manifest } = signature
      const state = builds.some((build) => coversBuild(manifest, build)) ? 'served' : 'not-served'
      return { ...describeRelease(signature), state: isExpired(manifest) ? 'expired' : state }
    }
    return { releases: listSignatures(records).map(toDocument) }
  },
})

const publishRelease = operation({
  id: 'publishRelease',
  method: 'POST',
  path: '/releases',
  scope: 'write',
  resource: 'release',
  summary: 'Publishes the signature of a build that a node serves.',
  description:
    'It replaces any signature of the same version by the same key. Devices install the build ' +
    'only once a rollout selects them.',
  body: object('ReleaseRequest', 'A signature to publish.', {
    signature: nonEmpty(
      text('The output of `piko release sign`.', { maxLength: SIGNATURE_BYTES_MAX }),
    ),
  }),
  response: object('PublishedRelease', 'The published signature.', {
    ...RELEASE_PROPERTIES,
    changed: flag('False if this signature was already published.'),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records, calls, table }: ReleaseServices, { body }) => {
    const jws = body.signature.trim()
    const signature = decodeUnverifiedSignature(jws)
    if (signature === undefined)
      return new ApiError('invalid-request', '"signature" is not the output of "piko release sign"')
    const { manifest, keyFingerprint } = signature
    const { results: builds } = await gather(calls, reachableIds(table), SERVED_BUILD_CALL, null)
    const key = `${manifest.version}/${keyFingerprint}`
    const others = listSignatures(records, manifest.version).filter(
      ({ recordKey }) => recordKey !== key,
    )
    const error =
      checkManifest(manifest, builds) ?? checkSize([jws, ...others.map((other) => other.jws)])
    if (error !== undefined) return error
    const changed = records.get(RELEASE_SIGNATURE, key)?.value.jws !== jws
    const endsAtMs = manifest.exp * 1_000
    const expiresAtMs = endsAtMs + EXPIRED_RETENTION_MS
    const result = await records.put(RELEASE_SIGNATURE, key, { jws, endsAtMs }, expiresAtMs)
    const warning = describeUnsignedFiles(manifest, builds)
    const warned = withWarning(withWarning(result, warning), describeKeyConflict(manifest, others))
    return { ...describeRelease(signature), changed, ...warned }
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
    'have installed the version keep it.',
  params: { version: text('The signed version.', { maxLength: 64 }) },
  query: {
    key: optional(nonEmpty(text('Withdraws only the signature with this key fingerprint.'))),
  },
  response: object('WithdrawnRelease', 'The withdrawn signatures.', {
    keys: list('The keys whose signatures were withdrawn.', text('A fingerprint.')),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records }: ReleaseServices, { params: { version }, query: { key } }) => {
    const signatures = listSignatures(records, version).filter(
      ({ keyFingerprint }) => key === undefined || key === keyFingerprint,
    )
    if (signatures.length === 0) {
      const signer = key === undefined ? '' : ` by the key ${JSON.stringify(key)}`
      return new ApiError('not-found', `${JSON.stringify(version)} has no signature${signer}`)
    }
    const deletions = signatures.map(({ recordKey }) => [recordKey, {}] as const)
    const result = await records.putAll(RELEASE_SIGNATURE, deletions)
    return { keys: signatures.map(({ keyFingerprint }) => keyFingerprint), ...result }
  },
})

export const RELEASE_OPERATIONS = [listReleases, publishRelease, withdrawRelease]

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
): ApiError | undefined {
  if (isExpired(manifest)) {
    const expiry = formatTimestamp(manifest.exp * 1_000)
    return new ApiError(
      'invalid-request',
      `the signature expired at ${expiry}; sign the build again`,
    )
  }
  if (builds.some((build) => coversBuild(manifest, build))) return undefined
  if (builds.every(({ files }) => files.length === 0))
    return new ApiError('not-configured', 'no node serves downloads; set downloads.enabled')
  const versions = new Set(builds.map(({ version }) => version))
  return new ApiError(
    'conflict',
    versions.has(manifest.version)
      ? `the nodes serve a build of ${manifest.version} with other hashes; ${SIGN_REMEDY}`
      : `the signature is for ${manifest.version}, but the nodes serve ` +
          `${[...versions].join(' and ')}; run the signed version on the nodes first`,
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

function describeUnsignedFiles(
  manifest: ReleaseManifest,
  builds: readonly ServedBuild[],
): string | undefined {
  const names = builds
    .flatMap(({ version, files }) => (version === manifest.version ? files : []))
    // Only Linux has updates.
    .filter((file) => /_linux_|\.cjs$/.test(file.name) && !coversFile(manifest, file))
    .map(({ name }) => name)
  if (names.length === 0) return undefined
  const nameList = [...new Set(names)].join(', ')
  return `updates cannot use these served files, which the signature does not cover: ${nameList}`
}
