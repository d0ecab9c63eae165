import type { CallHandler } from '../../cluster/rpc/call.ts'
import type { MissingNode } from '../../cluster/rpc/gather.ts'
import type { RecordId, SharedRecord } from './store/record.ts'

/** The result of a write, as returned by the API. */
export interface WriteResult {
  /** Whether the write was persisted to the database or to this node's disk. */
  readonly durable: boolean
  /**
   * The nodes that have not applied the write yet, each with the reason. Absent if there are none.
   */
  readonly missing_nodes?: readonly MissingNode[]
  /** Reasons why the write may not have its full effect. Absent if there are none. */
  readonly warnings?: readonly string[]
}

/** The result of a write, including the versions that were written. */
export interface WriteResultWithRecords extends WriteResult {
  readonly records: readonly SharedRecord[]
}

/**
 * The mutual exclusion guarantee of a conditional write in a cluster without a database. `exact`
 * requires a quorum. `best-effort` can succeed on both sides of a partition, so use it only for
 * work that is safe to do twice.
 */
export type ExclusivityMode = 'exact' | 'best-effort'

/**
 * Arbitrates and stores writes. The backend is either the nodes themselves (embedded-backend.ts) or
 * PostgreSQL (database-backend.ts). `test/infrastructure/record-backend.test.ts` checks this
 * contract for both.
 *
 * When a write resolves, it is in effect on this node and on every other known node except those in
 * `missing_nodes`, which pull it later. If `durable` is true, the write survives a full cluster
 * restart. Otherwise that depends on the other nodes' disks.
 *
 * Methods reject with a RecordError, which does not always mean that nothing was written:
 *
 * - `not-saved`: the write is in effect but has not been persisted on any node.
 * - `not-confirmed`: the outcome is unknown. The write may have been applied and its confirmation
 *   lost.
 * - `minority`: there was no quorum, and nothing was written.
 */
export interface RecordBackend {
  /** The RPC handlers that this backend serves to peers. */
  readonly handlers: readonly CallHandler[]
  /**
   * Writes the versions that `draft` returns. The backend may call `draft` again after a conflict,
   * so it must build them from the node's current records each time.
   */
  write(draft: () => readonly SharedRecord[]): Promise<WriteResultWithRecords>
  /**
   * Refreshes the local copy of a record from the backend, and resolves with the backend's current
   * time.
   */
  refresh(id: RecordId, exclusion: ExclusivityMode): Promise<number>
  /**
   * Writes a record unless the backend has a newer version than `expectedRecord`, in which case it
   * writes nothing and resolves with undefined.
   */
  compareAndSwap(
    record: SharedRecord,
    expectedRecord: SharedRecord | undefined,
    exclusion: ExclusivityMode,
  ): Promise<WriteResult | undefined>
}

export function toWriteResult(durable: boolean, missingNodes: readonly MissingNode[]): WriteResult {
  return { durable, ...(missingNodes.length > 0 && { missing_nodes: missingNodes }) }
}

/** Combines the results of several writes, so that none hides the warnings of another. */
export function mergeWriteResults(
  results: readonly (Pick<WriteResult, 'durable'> & {
    readonly missing_nodes?: readonly MissingNode[] | undefined
    readonly warnings?: readonly string[] | undefined
  })[],
): WriteResult {
  const nodes = results.flatMap((result) => result.missing_nodes ?? [])
  const warnings = [...new Set(results.flatMap((result) => result.warnings ?? []))]
  return {
    ...toWriteResult(
      results.every(({ durable }) => durable),
      [...new Map(nodes.map((node) => [node.id, node])).values()],
    ),
    ...(warnings.length > 0 && { warnings }),
  }
}
