import type { ByteReader } from './byte-reader.ts'
import type { ByteWriter } from './byte-writer.ts'
import {
  ITEM,
  digestEntryTag,
  readDigestEntry,
  writeDigestEntry,
  type DigestEntry,
} from './digest.ts'
import { readEntry, writeEntry, type Entry } from './entry.ts'
import type { NodeState, StateDelta } from './node-state.ts'

/** The changes to one node's keys, together with the digest entry that identifies the node. */
export interface NodeDelta {
  readonly digestEntry: DigestEntry
  readonly delta: StateDelta
}

/**
 * Flag set if the delta brings the reader up to the sender's version, which may be higher than the
 * version of the last entry.
 */
const WHOLE = 0x04
const DELETED = 0x01

/** Describes how much of a node delta was written. */
export interface WrittenDelta {
  /** The reader's version after applying the delta. Unchanged if nothing fit. */
  readonly reached: number
  readonly entryCount: number
}

/**
 * Writes as many of the changes in `state` after `readerVersion` as fit.
 *
 *     tag (with COMPLETE flag) · digest entry · from · GC watermark
 *     then per entry: tag · version increment · key · value
 *
 * A reader that missed tombstones which have since been garbage-collected needs a snapshot: all
 * changes from version 0 up to the GC watermark, in a single packet. If the snapshot does not fit,
 * nothing is written.
 */
export function writeNodeDelta(
  writer: ByteWriter,
  digestEntry: DigestEntry,
  state: NodeState,
  readerVersion: number,
): WrittenDelta {
  const isSnapshot = readerVersion < state.collected
  const from = isSnapshot ? 0 : readerVersion
  const start = writer.length
  const tag = digestEntryTag(ITEM.nodeDelta, digestEntry)
  writer.byte(tag | WHOLE)
  writeDigestEntry(writer, digestEntry)
  writer.varint(from)
  writer.varint(state.collected)
  const { reached, entryCount, isWhole } = writeEntries(writer, state, from)
  if (isWhole) return { reached: digestEntry.version, entryCount }
  if (reached === from || (isSnapshot && reached < state.collected)) {
    writer.rewind(start)
    return { reached: readerVersion, entryCount: 0 }
  }
  writer.patch(start, tag)
  return { reached, entryCount }
}

/**
 * Writes entries until one does not fit. `reachedVersion` is the version of the last one written.
 */
function writeEntries(
  writer: ByteWriter,
  state: NodeState,
  from: number,
): WrittenDelta & { readonly isWhole: boolean } {
  let previous = from
  let entryCount = 0
  if (writer.overflowed) return { reached: from, entryCount, isWhole: false }
  for (const entry of state.after(from)) {
    const mark = writer.length
    writer.byte(ITEM.entry | (entry.deleted ? DELETED : 0))
    writeEntry(writer, entry, previous)
    if (writer.overflowed) {
      writer.rewind(mark)
      return { reached: previous, entryCount, isWhole: false }
    }
    previous = entry.version
    entryCount += 1
  }
  return { reached: previous, entryCount, isWhole: true }
}

/** The fields of a node delta that precede its entries. */
export interface NodeDeltaHead {
  readonly digestEntry: DigestEntry
  readonly whole: boolean
  readonly from: number
  readonly collected: number
}

export function readNodeDeltaHead(reader: ByteReader, tag: number): NodeDeltaHead | undefined {
  const digestEntry = readDigestEntry(reader, tag)
  const from = reader.varint()
  const collected = reader.varint()
  if (reader.failed || digestEntry === undefined) return undefined
  return { digestEntry, whole: (tag & WHOLE) !== 0, from, collected }
}

/**
 * Reads the entry that follows a tag. Returns undefined if its version does not increase or its key
 * is empty.
 */
export function readNodeDeltaEntry(
  reader: ByteReader,
  tag: number,
  previousVersion: number,
): Entry | undefined {
  const entry = readEntry(reader, previousVersion, (tag & DELETED) !== 0)
  const isSound = !reader.failed && entry.key !== '' && entry.version > previousVersion
  return isSound && entry.version <= Number.MAX_SAFE_INTEGER ? entry : undefined
}

/**
 * Builds a node delta. Returns undefined if the header's versions are inconsistent with the
 * entries.
 */
export function toNodeDelta(head: NodeDeltaHead, entries: readonly Entry[]): NodeDelta | undefined {
  const { digestEntry, from, collected } = head
  const reached = entries.at(-1)?.version ?? from
  const to = head.whole ? digestEntry.version : reached
  if (to < reached || to > digestEntry.version || collected > digestEntry.version) return undefined
  return { digestEntry, delta: { from, to, collected, entries } }
}
