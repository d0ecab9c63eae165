import type { CallHandler } from '../rpc/call.ts'
import type { MissingNode } from '../rpc/gather.ts'
import type { RecordId, SharedRecord } from './record.ts'

/** The outcome of a write, as the API shows it. */
export interface Written {
  /** Whether the write is in the database, or on the disk of this node. */
  readonly durable: boolean
  /** The nodes that do not enforce the write yet, with the reasons; absent if there are none. */
  readonly missing_nodes?: readonly MissingNode[]
  /** Why the write may have less effect than it should; absent if nothing speaks for that. */
  readonly warnings?: readonly string[]
}

/** The outcome of a write, with the versions that were written. */
export interface WrittenRecords extends Written {
  readonly records: readonly SharedRecord[]
}

/**
 * How far conditional writes exclude each other where there is no database. An `exact` one needs a
 * majority of the nodes. One that is `best-effort` succeeds on both sides of a partition, so it is
 * only for work that may be done twice.
 */
export type Exclusion = 'exact' | 'best-effort'

/**
 * Decides which writes succeed, and stores them. The backend is either the nodes themselves
 * (embedded-backend.ts) or PostgreSQL (database-backend.ts).
 * `test/infrastructure/record-backend.test.ts` checks this contract for both.
 *
 * When a write resolves, it is in force on this node, and on every other known node except those in
 * `missing_nodes`. Nodes that missed it pull it later. The write survives a stop of all nodes if
 * `durable` is true; otherwise that depends on the disks of the other nodes.
 *
 * Methods reject with a RecordError, and a rejection does not always mean that nothing was written.
 * After `not-saved` the write is in force but on no disk. After `not-confirmed` the outcome is
 * unknown: the write may have been applied and only its confirmation lost. After `minority` nothing
 * was written.
 */
export interface RecordBackend {
  /** The calls that this backend answers for other nodes. */
  readonly handlers: readonly CallHandler[]
  /**
   * Writes the versions that `draft` returns. After a conflict the backend may call `draft` again,
   * so it must build them from the records that the node holds at that moment.
   */
  write(draft: () => readonly SharedRecord[]): Promise<WrittenRecords>
  /** Fetches the backend's version of a record, and resolves with the backend's current time. */
  refresh(id: RecordId, exclusion: Exclusion): Promise<number>
  /**
   * Writes a record, unless the backend has a newer version than `seen`. In that case it writes
   * nothing and resolves with undefined.
   */
  swap(
    record: SharedRecord,
    seen: SharedRecord | undefined,
    exclusion: Exclusion,
  ): Promise<Written | undefined>
}

export function writtenOf(durable: boolean, missing: readonly MissingNode[]): Written {
  return { durable, ...(missing.length > 0 && { missing_nodes: missing }) }
}
