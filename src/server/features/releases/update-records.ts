import {
  decodeUnverifiedSignature,
  getProgramHash,
  type ReleaseManifest,
  type ReleaseSignature,
} from '#io/release/release-signature.ts'
import { decodeUnverifiedRollback, type SignedRollback } from '#io/release/rollback-statement.ts'
import { shapeValidator } from '#std/shape.ts'
import { defineRecordKind } from '../../state/records/record-kind.ts'
import type { RecordStore } from '../../state/records/record-store.ts'

/** A signed release manifest, keyed by `<version>/<key fingerprint>`. Signatures are public. */
export const RELEASE_SIGNATURE = defineRecordKind({
  name: 'release-signature',
  // The audit log shows `endsAtMs` as the expiry, because the record outlives the signature.
  parse: shapeValidator({ jws: 'text', endsAtMs: 'integer?' }),
  budget: 256,
})

/**
 * A signed rollback statement, keyed by `<version>/<key fingerprint>/<hash of its builds>`. Only a
 * renewal has the key of an earlier statement, so no statement drops the builds of another.
 */
export const RELEASE_ROLLBACK = defineRecordKind({
  name: 'release-rollback',
  // Makes this record the subject of an audit event that also lists withdrawn signatures.
  auditedFields: ['endsAtMs'],
  parse: shapeValidator({ jws: 'text', endsAtMs: 'integer?' }),
  budget: 256,
})

/** Marks a version as withdrawn, as opposed to never signed. Keyed by the version. */
export const RELEASE_WITHDRAWAL = defineRecordKind({
  name: 'release-withdrawal',
  parse: shapeValidator({}),
  budget: 1_000,
})

export interface Rollout {
  /** The other fields apply to this version only. */
  readonly version: string
  readonly percent: number
  readonly paused: boolean
  /** How many times the operator has asked the devices to retry this version. */
  readonly attempt: number
}

/** The rollout of an update group, keyed by the group's name. */
export const ROLLOUT = defineRecordKind<Rollout>({
  name: 'rollout',
  auditedFields: ['version', 'percent', 'paused', 'attempt'],
  parse: shapeValidator({
    version: 'text',
    percent: 'integer',
    paused: 'boolean',
    attempt: 'integer',
  }),
  budget: 1_000,
})

export interface PublishedSignature extends ReleaseSignature {
  readonly recordKey: string
  readonly jws: string
}

/** Lists the signatures of one version or of all, with the latest expiry first. */
export function listSignatures(records: RecordStore, version?: string): PublishedSignature[] {
  return records
    .list(RELEASE_SIGNATURE)
    .filter(({ key }) => version === undefined || key.startsWith(`${version}/`))
    .flatMap(({ key, value: { jws } }) => {
      const signature = decodeUnverifiedSignature(jws)
      return signature === undefined ? [] : [{ ...signature, recordKey: key, jws }]
    })
    .toSorted((a, b) => b.manifest.exp - a.manifest.exp)
}

export interface PublishedRollback extends SignedRollback {
  readonly recordKey: string
  readonly jws: string
}

/** Lists the rollback statements, with the latest expiry first. */
export function listRollbacks(records: RecordStore): PublishedRollback[] {
  return records
    .list(RELEASE_ROLLBACK)
    .flatMap(({ key, value: { jws } }) => {
      const rollback = decodeUnverifiedRollback(jws)
      return rollback === undefined ? [] : [{ ...rollback, recordKey: key, jws }]
    })
    .toSorted((a, b) => b.statement.exp - a.statement.exp)
}

/** Returns the hashes of the programs that were taken back, also by expired statements. */
export function getTakenBackHashes(records: RecordStore): ReadonlySet<string> {
  return new Set(listRollbacks(records).flatMap(({ statement }) => statement.from))
}

export function coversAnyProgram({ files }: ReleaseManifest, hashes: ReadonlySet<string>): boolean {
  return files.some((file) => hashes.has(getProgramHash(file) ?? ''))
}

export function isWithdrawn(records: RecordStore, version: string): boolean {
  // Stored records may hold a signature whose publication left the withdrawal in place.
  return records.has(RELEASE_WITHDRAWAL, version) && listSignatures(records, version).length === 0
}

export function isExpired({ exp }: Pick<ReleaseManifest, 'exp'>): boolean {
  return exp * 1_000 <= Date.now()
}
