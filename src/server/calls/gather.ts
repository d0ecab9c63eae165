import type { ClusterTable } from '../../cluster/cluster-table.ts'
import { errorCode, toError } from '../../std/errors.ts'
import { ApiError } from '../admin/api/operation.ts'
import type { MissingNodeDocument } from '../features/presence/tunnel-operations.ts'
import type { NodeOutcome } from './node-calls.ts'

/** Calls between nodes, as far as the API needs them (calls/node-calls.ts). */
export interface PresenceCalls {
  handle(
    name: string,
    handler: (body: unknown) => unknown,
    options?: { readonly needsSecret?: boolean },
  ): void
  /** Rejects when the node does not respond, or responds with an error. */
  call(nodeId: string, name: string, body?: unknown): Promise<unknown>
  /** Calls all other nodes that are in reach. */
  callAll(name: string, body?: unknown): Promise<readonly NodeOutcome[]>
}

interface Call {
  readonly name: string
  readonly body?: unknown
}

/** Calls one node; an error for the client when it does not respond, or refuses. */
export async function ask<Result>(
  calls: PresenceCalls,
  nodeId: string,
  { name, body }: Call,
): Promise<Result | ApiError | undefined> {
  try {
    return ((await calls.call(nodeId, name, body)) as Result | null) ?? undefined
  } catch (error) {
    // `failed`: the node has responded that it cannot.
    return new ApiError(errorCode(error) === 'failed' ? 409 : 502, toError(error).message)
  }
}

/** The results of several nodes, and why others gave none. */
export interface Gathered<Result> {
  readonly results: readonly Result[]
  readonly missing: readonly MissingNodeDocument[]
}

/** Makes the same call to several nodes at once. A node that fails leaves its part out. */
export async function gather<Result>(
  calls: PresenceCalls,
  nodeIds: readonly string[],
  { name, body }: Call,
): Promise<Gathered<Result>> {
  const results: Result[] = []
  const missing: MissingNodeDocument[] = []
  await Promise.all(
    nodeIds.map(async (id) => {
      try {
        results.push((await calls.call(id, name, body)) as Result)
      } catch (error) {
        missing.push({ id, error: toError(error).message })
      }
    }),
  )
  return { results, missing }
}

/** All nodes that can be asked, this one first. */
export function reachableIds(table: ClusterTable): string[] {
  return Array.from(table.nodes())
    .filter(({ status }) => status === 'reachable')
    .map(({ id }) => id)
}
