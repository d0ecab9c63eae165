import type { WriteResult } from '../../state/records/record-backend.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import {
  listSignatures,
  type PublishedSignature,
  RELEASE_SIGNATURE,
  RELEASE_WITHDRAWAL,
} from './update-records.ts'

/** Deletes signatures of a version, and marks the version as withdrawn if it has no others. */
export async function withdrawSignatures(
  records: RecordStore,
  version: string,
  signatures: readonly PublishedSignature[],
): Promise<WriteResult> {
  const deletions = signatures.map(({ recordKey }) => [recordKey, {}] as const)
  if (listSignatures(records, version).length > signatures.length)
    return records.putAll(RELEASE_SIGNATURE, deletions)
  // The mark comes first, so that a retry after a failure still finds the signatures.
  const marked = await records.put(RELEASE_WITHDRAWAL, version, {})
  if (deletions.length === 0) return marked
  // The mark's result comes last, because a node that lacks the mark still serves install.sh.
  const deleted = await records.putAll(RELEASE_SIGNATURE, deletions)
  return { ...deleted, ...marked, durable: marked.durable && deleted.durable }
}
