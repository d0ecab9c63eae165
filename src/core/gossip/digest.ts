import type { ByteReader } from './byte-reader.ts'
import type { ByteWriter } from './byte-writer.ts'
import { NODE_ID_BYTES_MAX } from './config.ts'
import type { Incarnation } from './incarnation.ts'

/**
 * A node's gossiped liveness. `dead` means that peers declared it failed, and `left` that it shut
 * down gracefully. In both cases, the node can only become alive again as a new incarnation.
 */
export type Liveness = 'alive' | 'dead' | 'left'

/** Summarizes what the sender knows about one node. */
export interface DigestEntry extends Incarnation {
  readonly id: string
  readonly liveness: Liveness
  /** The version of the sender's replica. 0 requests the full state. */
  readonly version: number
  /**
   * The highest heartbeat that the sender has seen, or 0 if the sender cannot confirm that the node
   * is alive. Only an entry with a nonzero heartbeat can introduce a node, so stale state never
   * resurrects a dead node.
   */
  readonly heartbeat: number
}

/**
 * Item types, stored in the high bits of an item's first byte (its tag). The meaning of the low
 * bits depends on the type.
 */
export const ITEM_TAGS = { end: 0x00, digestEntry: 0x10, nodeDelta: 0x20, entry: 0x30 } as const
export const ITEM_MASK = 0xf0

const LIVENESS_VALUES = ['alive', 'dead', 'left'] as const satisfies readonly Liveness[]
const LIVENESS_MASK = 0x03

/** Builds an item tag with the liveness encoded in its low bits. */
export function buildDigestEntryTag(item: number, digestEntry: DigestEntry): number {
  return item | LIVENESS_VALUES.indexOf(digestEntry.liveness)
}

/** Encodes a digest entry, excluding its tag byte. */
export function writeDigestEntry(writer: ByteWriter, digestEntry: DigestEntry): void {
  writer.text(digestEntry.id)
  writer.varint(digestEntry.generation)
  writer.varint(digestEntry.refutationCount)
  writer.varint(digestEntry.version)
  writer.varint(digestEntry.heartbeat)
}

/**
 * Decodes a digest entry whose tag byte has already been read. Returns undefined if it is
 * malformed.
 */
export function readDigestEntry(reader: ByteReader, tag: number): DigestEntry | undefined {
  const liveness = LIVENESS_VALUES[tag & LIVENESS_MASK]
  const id = reader.text(NODE_ID_BYTES_MAX)
  const generation = reader.varint()
  const refutationCount = reader.varint()
  const version = reader.varint()
  const heartbeat = reader.varint()
  if (reader.failed || liveness === undefined || id === '') return undefined
  return { id, generation, refutationCount, liveness, version, heartbeat }
}
