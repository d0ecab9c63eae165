import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { RecordStore } from './record-store.ts'

/** The record kinds whose loss widens access, with their names in the message. */
const RESTRICTIONS: ReadonlyMap<string, string> = new Map([
  ['revocation', 'revocations'],
  ['block', 'blocks'],
  ['access-rule', 'access rules'],
])

/** Reports the revocations, blocks and access rules that no responding node can store. */
export function getMemoryOnlyProblems(records: RecordStore): ProblemDetails[] {
  if (records.hasStorageInCluster) return []
  const counts = records
    .getStats()
    .kinds.filter(({ kind, count }) => count > 0 && RESTRICTIONS.has(kind))
    .map(({ kind, count }) => `${RESTRICTIONS.get(kind)}: ${count}`)
  if (counts.length === 0) return []
  return [
    {
      code: 'memory-only',
      text:
        `Access restrictions exist only in memory (${counts.sort().join(', ')}), and are lost ` +
        'if all nodes stop at the same time.',
      remedy:
        'set state_dir or state_url (with the Helm chart, state.enabled) and restart the nodes ' +
        'one at a time; on a single node, run "piko backup create" first, and "piko backup ' +
        'restore" after the restart',
    },
  ]
}
