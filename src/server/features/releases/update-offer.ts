import { SIGNATURES_MAX, type UpdateOffer } from '#core/protocol/updates.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import { findOfferError, type ServedBuild } from './served-build.ts'
import { listSignatures, ROLLOUT } from './update-records.ts'

/** The total size of a version's signatures. Every device downloads them at every check. */
export const SIGNATURE_BYTES_MAX = 8_192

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
  // Concurrent writes or a restore can exceed the limit, and devices reject a longer list.
  const signatures = listSignatures(records, version).slice(0, SIGNATURES_MAX)
  const offer = { version, signatures: signatures.map(({ jws }) => jws), percent: 0, attempt: 0 }
  const rollout = records.get(ROLLOUT, group)?.value
  if (rollout?.version !== version) return offer
  const isActive = !rollout.paused && findOfferError(build, version, signatures) === undefined
  return { ...offer, percent: isActive ? rollout.percent : 0, attempt: rollout.attempt }
}
