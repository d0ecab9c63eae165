import type { WriteResult } from '../../state/records/record-backend.ts'
import type { RecordStore } from '../../state/records/record-store.ts'
import type { NodeServices } from '../feature.ts'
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
  if (listSignatures(records, version).length <= signatures.length) {
    // The mark comes first, so that a retry after a failure still finds the signatures.
    const result = await records.put(RELEASE_WITHDRAWAL, version, {})
    if (signatures.length === 0) return result
  }
  const deletions = signatures.map(({ recordKey }) => [recordKey, {}] as const)
  return records.putAll(RELEASE_SIGNATURE, deletions)
}

/** Returns a warning if some nodes ignore withdrawals and rollback statements. */
export function describeOldNodes(
  table: NodeServices['table'],
  consequence: string,
): string | undefined {
  const ids = [...table.nodes()]
    .filter(({ id, status }) => id !== table.localNode.id && status === 'reachable')
    .filter(({ features }) => !features.has('serves-rollbacks'))
    .map(({ id }) => id)
  if (ids.length === 0) return undefined
  return `these nodes run an older version, and ${consequence}: ${ids.join(', ')}`
}
