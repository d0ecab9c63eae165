import type { CallHandler } from '../calls/call.ts'
import type { MissingNode } from '../calls/gather.ts'
import type { RecordId, SharedRecord } from './record.ts'

/** The outcome of a write, as the API shows it. */
export interface Written {
  /** Whether it is in the database, or on the disk of this node. */
  readonly durable: boolean
  /** Undefined when all nodes enforce it. */
  readonly missing_nodes?: readonly MissingNode[]
}

export interface Kept extends Written {
  readonly records: readonly SharedRecord[]
}

/**
 * Decides which writes count, and makes them last: the nodes themselves (embedded-keeper.ts), or
 * PostgreSQL (database-keeper.ts). When a write resolves, it is in force on this node and on all
 * nodes in reach. Methods reject with a RecordError. One test is the contract of both.
 */
export interface RecordKeeper {
  /** Respond to the other nodes. */
  readonly handlers: readonly CallHandler[]
  /** Writes the versions that `draft` makes of what the node holds. It may be asked again. */
  write(draft: () => readonly SharedRecord[]): Promise<Kept>
  /** Brings the newest version of a record to this node. Resolves with the keeper's time. */
  refresh(id: RecordId): Promise<number>
  /** Writes a record unless the keeper has a newer version than `seen`; undefined if it has. */
  swap(record: SharedRecord, seen: SharedRecord | undefined): Promise<Written | undefined>
}

export function writtenOf(durable: boolean, missing: readonly MissingNode[]): Written {
  return { durable, ...(missing.length > 0 && { missing_nodes: missing }) }
}
