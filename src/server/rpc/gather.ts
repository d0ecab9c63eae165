import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { toError } from '../../std/errors.ts'
import type { Calls, Call } from './call.ts'

/** A node whose part is missing, and why. */
export interface MissingNode {
  readonly id: string
  readonly error: string
}

/** The results of several nodes, and why others gave none. */
export interface Gathered<Result> {
  readonly results: readonly Result[]
  readonly missing: readonly MissingNode[]
}

/** Makes the same call to several nodes at once. A node that fails leaves its part out. */
export async function gather<Body, Result>(
  calls: Calls,
  nodeIds: readonly string[],
  call: Call<Body, Result>,
  body: Body,
): Promise<Gathered<Result>> {
  const results: Result[] = []
  const missing: MissingNode[] = []
  await Promise.all(
    nodeIds.map(async (id) => {
      try {
        results.push(await calls.call(id, call, body))
      } catch (error) {
        missing.push({ id, error: toError(error).message })
      }
    }),
  )
  return { results, missing }
}

/** All nodes that can be asked, this one first; with `only`, that one if it is among them. */
export function reachableIds(table: ClusterTable, only?: string): string[] {
  return Array.from(table.nodes())
    .filter(({ id, status }) => status === 'reachable' && (only ?? id) === id)
    .map(({ id }) => id)
}
