import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { toError } from '#std/errors.ts'
import type { Calls, Call } from './call.ts'

/** A node that did not return a result, and the reason. */
export interface MissingNode {
  readonly id: string
  readonly error: string
}

/** The results from the nodes that responded, and the errors of those that did not. */
export interface GatherResult<Result> {
  readonly results: readonly Result[]
  readonly missing: readonly MissingNode[]
}

/** Sends the same RPC to several nodes concurrently. Nodes that fail are reported in `missing`. */
export async function gather<Body, Result>(
  calls: Calls,
  nodeIds: readonly string[],
  call: Call<Body, Result>,
  body: Body,
): Promise<GatherResult<Result>> {
  const results: Result[] = []
  const missingNodes: MissingNode[] = []
  await Promise.all(
    nodeIds.map(async (id) => {
      try {
        results.push(await calls.call(id, call, body))
      } catch (error) {
        missingNodes.push({ id, error: toError(error).message })
      }
    }),
  )
  return { results, missing: missingNodes }
}

/**
 * Returns the IDs of all reachable nodes, starting with the local node. If `onlyNodeId` is given,
 * returns just that ID, provided that it is reachable.
 */
export function reachableIds(table: ClusterTable, onlyNodeId?: string): string[] {
  return Array.from(table.nodes())
    .filter(({ id, status }) => status === 'reachable' && (onlyNodeId ?? id) === id)
    .map(({ id }) => id)
}
