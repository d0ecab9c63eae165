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
  /** The same results and errors, by node ID. */
  readonly resultsByNode: ReadonlyMap<string, Result>
  readonly errorsByNode: ReadonlyMap<string, Error>
}

/** Sends the same RPC to several nodes concurrently. Nodes that fail are reported in `missing`. */
export async function gather<Body, Result>(
  calls: Calls,
  nodeIds: readonly string[],
  call: Call<Body, Result>,
  body: Body,
): Promise<GatherResult<Result>> {
  const resultsByNode = new Map<string, Result>()
  const errorsByNode = new Map<string, Error>()
  await Promise.all(
    nodeIds.map(async (id) => {
      try {
        resultsByNode.set(id, await calls.call(id, call, body))
      } catch (error) {
        errorsByNode.set(id, toError(error))
      }
    }),
  )
  const missing = Array.from(errorsByNode, ([id, { message }]) => ({ id, error: message }))
  return { results: [...resultsByNode.values()], missing, resultsByNode, errorsByNode }
}

/** Returns the IDs of all nodes, so that `gather` reports the unreachable ones as missing. */
export function memberIds(table: ClusterTable): string[] {
  return Array.from(table.nodes()).flatMap(({ id, status }) => (status === 'left' ? [] : id))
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
