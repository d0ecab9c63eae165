import { hash } from 'node:crypto'
import { ROLLBACKS_MAX } from '#core/protocol/updates.ts'
import { formatKeyFingerprint } from '#io/auth/keys/key-fingerprint.ts'
import { parseUpdateKeys, type ReleaseManifest } from '#io/release/release-signature.ts'
import type { SignedRollback } from '#io/release/rollback-statement.ts'
import { DAY_MS } from '#std/duration.ts'
import { ApiError } from '../../admin/api/api-error.ts'
import { operation } from '../../admin/api/operation.ts'
import { withWarning, WRITE_RESULT_PROPERTIES } from '../../admin/api/property-schemas.ts'
import {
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
import type { RecordStore } from '../../state/records/record-store.ts'
import type { NodeServices } from '../feature.ts'
import { ROLLBACK_BYTES_MAX } from './update-offer.ts'
import {
  coversAnyProgram,
  isExpired,
  listRollbacks,
  listSignatures,
  RELEASE_ROLLBACK,
} from './update-records.ts'
import { withdrawSignatures } from './withdraw-signatures.ts'

/** How long nodes refuse a build after its statement has expired. */
const EXPIRED_RETENTION_MS = 366 * DAY_MS

export const rollbackSchema = object('Rollback', 'A statement that takes a release back.', {
  version: text('The version that is taken back.'),
  key: text('The fingerprint of the signing key. Only devices can verify it.'),
  state: stringEnum('Nodes serve an active statement. They refuse its builds in both states.', [
    'active',
    'expired',
  ]),
  expires_at: time('When devices stop accepting the statement.'),
  from: list('The programs that are taken back.', text('A SHA-256 hash.')),
  to: list(
    'The builds that devices may return to.',
    object('RollbackTarget', 'An earlier build.', {
      version: text('Its version.'),
      sha256: text('The hash of its program.'),
    }),
  ),
})

export type RollbackDocument = InferValue<typeof rollbackSchema>

export function describeRollback({ statement, keyFingerprint }: SignedRollback): RollbackDocument {
  return {
    version: statement.version,
    key: keyFingerprint,
    state: isExpired(statement) ? 'expired' : 'active',
    expires_at: formatTimestamp(statement.exp * 1_000),
    from: statement.from,
    to: statement.to,
  }
}

/** The part of `publishRelease` that handles a rollback statement. */
export async function publishRollback(
  records: RecordStore,
  signed: SignedRollback & { readonly jws: string },
) {
  const { jws, statement } = signed
  const rollback = describeRollback(signed)
  const { version, key, expires_at } = rollback
  if (isExpired(statement))
    return new ApiError('invalid-request', `the statement expired at ${expires_at}; sign it again`)
  const recordKey = getRecordKey(signed)
  const others = listRollbacks(records).filter(
    (other) => other.recordKey !== recordKey && !isExpired(other.statement),
  )
  const error = checkSize([jws, ...others.map((other) => other.jws)])
  if (error !== undefined) return error

  const changed = records.get(RELEASE_ROLLBACK, recordKey)?.value.jws !== jws
  const endsAtMs = statement.exp * 1_000
  const expiresAtMs = endsAtMs + EXPIRED_RETENTION_MS
  const result = await records.put(RELEASE_ROLLBACK, recordKey, { jws, endsAtMs }, expiresAtMs)
  const signatures = listSignatures(records, version)
  const takenBack = new Set(statement.from)
  const covering = signatures.filter(({ manifest }) => coversAnyProgram(manifest, takenBack))
  if (covering.length > 0) await withdrawSignatures(records, version, covering)
  const warned = [
    covering.length < signatures.length
      ? `${version} still has signatures, because they cover none of the builds in --from; ` +
        `"piko release withdraw ${version}" removes them`
      : undefined,
    covering.some(({ manifest }) => retiresKey(manifest, key))
      ? `${version} retires the key of this statement, so the devices that installed it will not ` +
        'return; publish another statement, signed with one of its --pin-keys'
      : undefined,
  ].reduce(withWarning, result)
  return { version, key, expires_at, files: [], replaces_keys: false, changed, rollback, ...warned }
}

export const withdrawRollback = operation({
  id: 'withdrawRollback',
  method: 'DELETE',
  path: '/releases/{version}/rollbacks',
  scope: 'write',
  resource: 'release',
  summary: 'Withdraws the rollback statements of a version.',
  description:
    'Nodes stop serving the statements, and accept a signature of the build again. Devices that ' +
    'have seen a statement still refuse the build.',
  params: { version: text('The version that was taken back.', { maxLength: 64 }) },
  query: {
    key: optional(nonEmpty(text('Withdraws only the statements with this key fingerprint.'))),
  },
  response: object('WithdrawnRollback', 'The withdrawn statements.', {
    keys: list('The keys whose statements were withdrawn.', text('A fingerprint.')),
    ...WRITE_RESULT_PROPERTIES,
  }),
  respond: async ({ records }: Pick<NodeServices, 'records'>, { params, query: { key } }) => {
    const rollbacks = listRollbacks(records)
      .filter(({ statement }) => statement.version === params.version)
      .filter(({ keyFingerprint }) => key === undefined || key === keyFingerprint)
    if (rollbacks.length === 0) {
      const signer = key === undefined ? '' : ` by the key ${JSON.stringify(key)}`
      const version = JSON.stringify(params.version)
      return new ApiError('not-found', `${version} has no rollback statement${signer}`)
    }
    const deletions = rollbacks.map(({ recordKey }) => [recordKey, {}] as const)
    const result = await records.putAll(RELEASE_ROLLBACK, deletions)
    const warning =
      'devices that have seen a statement still refuse the build; to offer it to the others, ' +
      'publish its signature again'
    const keys = [...new Set(rollbacks.map(({ keyFingerprint }) => keyFingerprint))]
    return { keys, ...withWarning(result, warning) }
  },
})

function retiresKey({ pin_keys: keys }: ReleaseManifest, key: string): boolean {
  if (keys === undefined) return false
  try {
    return parseUpdateKeys(keys).every(
      ({ fingerprint }) => formatKeyFingerprint(fingerprint) !== key,
    )
  } catch {
    // No device installs a release with invalid keys.
    return false
  }
}

function getRecordKey({
  statement: { version, from, to },
  keyFingerprint,
}: SignedRollback): string {
  const builds = [...from, ...to.map((build) => `${build.version}@${build.sha256}`)].toSorted()
  return `${version}/${keyFingerprint}/${hash('sha256', builds.join()).slice(0, 16)}`
}

function checkSize(statements: readonly string[]): ApiError | undefined {
  if (statements.length <= ROLLBACKS_MAX && statements.join('').length <= ROLLBACK_BYTES_MAX)
    return undefined
  return new ApiError(
    'limit-reached',
    `nodes serve at most ${ROLLBACKS_MAX} unexpired rollback statements, of ` +
      `${ROLLBACK_BYTES_MAX} bytes in total; remove some with ` +
      '"piko release withdraw <version> --rollback"',
  )
}
