import type { ByteReader } from './byte-reader.ts'
import type { ByteWriter } from './byte-writer.ts'
import {
  ITEM_TAGS,
  buildDigestEntryTag,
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
 * Marks a delta that was not truncated. A complete delta brings the receiver up to the sender's
 * version, which may be higher than the version of the last entry.
 */
const COMPLETE_FLAG = 0x04
const DELETED_FLAG = 0x01

/** Describes how much of a node delta was written. */
export interface WrittenDelta {
  /** The receiver's version after applying the delta. Unchanged if no entry fit in the packet. */
  readonly reachedVersion: number
  readonly entryCount: number
}

/**
 * Writes as many of the changes in `state` after `readerVersion` as fit.
 *
 *     tag (with COMPLETE flag) · digest entry · from · GC watermark
 *     then per entry: tag · version increment · key · value
 *
 * A receiver whose version is below the GC watermark may have missed deletions whose tombstones no
 * longer exist. That receiver needs a snapshot: all changes from version 0 up to the GC watermark,
 * in a single packet. If the snapshot does not fit, nothing is written.
 */
export function writeNodeDelta(
  writer: ByteWriter,
  digestEntry: DigestEntry,
  state: NodeState,
  readerVersion: number,
): WrittenDelta {
  const isSnapshot = readerVersion < state.gcWatermark
  const fromVersion = isSnapshot ? 0 : readerVersion
  const start = writer.length
  const tag = buildDigestEntryTag(ITEM_TAGS.nodeDelta, digestEntry)
  writer.byte(tag | COMPLETE_FLAG)
  writeDigestEntry(writer, digestEntry)
  writer.varint(fromVersion)
  writer.varint(state.gcWatermark)
  const { reachedVersion, entryCount, isComplete } = writeEntries(writer, state, fromVersion)
  if (isComplete) return { reachedVersion: digestEntry.version, entryCount }
  if (reachedVersion === fromVersion || (isSnapshot && reachedVersion < state.gcWatermark)) {
    writer.rewind(start)
    return { reachedVersion: readerVersion, entryCount: 0 }
  }
  writer.patch(start, tag)
  return { reachedVersion, entryCount }
}

/**
 * Writes entries until the packet is full. `reachedVersion` is the version of the last entry
 * written.
 */
function writeEntries(
  writer: ByteWriter,
  state: NodeState,
  fromVersion: number,
): WrittenDelta & { readonly isComplete: boolean } {
  let previousVersion = fromVersion
  let entryCount = 0
  if (writer.overflowed) return { reachedVersion: fromVersion, entryCount, isComplete: false }
  for (const entry of state.entriesAfter(fromVersion)) {
    const entryStart = writer.length
    writer.byte(ITEM_TAGS.entry | (entry.deleted ? DELETED_FLAG : 0))
    writeEntry(writer, entry, previousVersion)
    if (writer.overflowed) {
      writer.rewind(entryStart)
      return { reachedVersion: previousVersion, entryCount, isComplete: false }
    }
    previousVersion = entry.version
    entryCount += 1
  }
  return { reachedVersion: previousVersion, entryCount, isComplete: true }
}

/** The fields of a node delta that precede its entries. */
export interface NodeDeltaHeader {
  readonly digestEntry: DigestEntry
  readonly isComplete: boolean
  readonly fromVersion: number
  readonly gcWatermark: number
}

export function readNodeDeltaHeader(reader: ByteReader, tag: number): NodeDeltaHeader | undefined {
  const digestEntry = readDigestEntry(reader, tag)
  const fromVersion = reader.varint()
  const gcWatermark = reader.varint()
  if (reader.failed || digestEntry === undefined) return undefined
  return { digestEntry, isComplete: (tag & COMPLETE_FLAG) !== 0, fromVersion, gcWatermark }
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
  const entry = readEntry(reader, previousVersion, (tag & DELETED_FLAG) !== 0)
  const isValid = !reader.failed && entry.key !== '' && entry.version > previousVersion
  return isValid && entry.version <= Number.MAX_SAFE_INTEGER ? entry : undefined
}

/**
 * Builds a node delta. Returns undefined if the header's versions are inconsistent with the
 * entries.
 */
export function toNodeDelta(
  header: NodeDeltaHeader,
  entries: readonly Entry[],
): NodeDelta | undefined {
  const { digestEntry, fromVersion, gcWatermark } = header
  const reachedVersion = entries.at(-1)?.version ?? fromVersion
  const toVersion = header.isComplete ? digestEntry.version : reachedVersion
  if (
    toVersion < reachedVersion ||
    toVersion > digestEntry.version ||
    gcWatermark > digestEntry.version
  )
    return undefined
  return { digestEntry, delta: { fromVersion, toVersion, gcWatermark, entries } }
}
