import { ROLLBACKS_MAX, SIGNATURES_MAX, type UpdateOffer } from '#core/protocol/updates.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import { findOfferError, type ServedBuild } from './served-build.ts'
import {
  coversAnyProgram,
  getTakenBackHashes,
  isExpired,
  listRollbacks,
  listSignatures,
  ROLLOUT,
} from './update-records.ts'

/** The total size of a version's signatures. Every device downloads them at every check. */
export const SIGNATURE_BYTES_MAX = 8_192
/** The total size of the unexpired rollback statements. */
export const ROLLBACK_BYTES_MAX = 32_768

/**
 * Builds the response to a device's update check. It selects no device unless the node can deliver
 * a signed build, because a device does not retry a version that has failed.
 */
export function buildUpdateOffer(
  records: RecordStore,
  build: ServedBuild,
  group: string,
): UpdateOffer {
  const { version } = build
  const takenBack = getTakenBackHashes(records)
  const signatures = truncate(
    listSignatures(records, version).filter(
      ({ manifest }) => !coversAnyProgram(manifest, takenBack),
    ),
    SIGNATURES_MAX,
    SIGNATURE_BYTES_MAX,
  )
  const rollbacks = truncate(
    listRollbacks(records).filter(({ statement }) => !isExpired(statement)),
    ROLLBACKS_MAX,
    ROLLBACK_BYTES_MAX,
  )
  const offer = {
    version,
    signatures: signatures.map(({ jws }) => jws),
    percent: 0,
    attempt: 0,
    rollbacks: rollbacks.map(({ jws }) => jws),
  }
  const rollout = records.get(ROLLOUT, group)?.value
  if (rollout?.version !== version) return offer
  const isActive = !rollout.paused && findOfferError(build, version, signatures) === undefined
  return { ...offer, percent: isActive ? rollout.percent : 0, attempt: rollout.attempt }
}

/** Concurrent writes or a restore can exceed the limits, and devices reject a larger offer. */
function truncate<Document extends { readonly jws: string }>(
  documents: readonly Document[],
  countMax: number,
  bytesMax: number,
): Document[] {
  let byteCount = 0
  return documents.slice(0, countMax).filter(({ jws }) => (byteCount += jws.length) <= bytesMax)
}
