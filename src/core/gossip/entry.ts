import type { ByteReader } from './byte-reader.ts'
import type { ByteWriter } from './byte-writer.ts'
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from './config.ts'

/**
 * The latest value of one key of a node. A deletion is stored as an entry too (a tombstone), so
 * that it can be replicated.
 */
export interface Entry {
  readonly key: string
  /** Empty when `deleted`. */
  readonly value: string
  /**
   * The node's version when it wrote this entry. Starts at 1 and increments on every key change.
   */
  readonly version: number
  readonly deleted: boolean
}

/**
 * The reserved key for a node's gossip address. It is always the node's first entry, so even a
 * partial replica contains it.
 */
export const ADDRESS_KEY = '_address'

/**
 * The reserved key for a process's initial generation (its start time). If two processes use the
 * same node ID, the one that started first keeps the ID. The key is only written once the process
 * has raised its generation above its start time, and is then the node's second entry.
 */
export const STARTED_KEY = '_started'

/** Whether the key is reserved for the gossip protocol and hidden from the application. */
export function isReservedKey(key: string): boolean {
  return key === ADDRESS_KEY || key === STARTED_KEY
}

/**
 * Writes the fields that follow an entry's tag. The version is delta-encoded against the previous
 * entry to keep it small.
 */
export function writeEntry(writer: ByteWriter, entry: Entry, previousVersion: number): void {
  writer.varint(entry.version - previousVersion)
  writer.text(entry.key)
  if (!entry.deleted) writer.text(entry.value)
}

export function readEntry(reader: ByteReader, previousVersion: number, deleted: boolean): Entry {
  const version = previousVersion + reader.varint()
  const key = reader.text(KEY_BYTES_MAX)
  const value = deleted ? '' : reader.text(VALUE_BYTES_MAX)
  return { key, value, version, deleted }
}
