import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { checksum } from './checksum.ts'
import {
  readNodeDeltaEntry,
  readNodeDeltaHeader,
  toNodeDelta,
  writeNodeDelta,
  type NodeDelta,
  type NodeDeltaHeader,
} from './delta.ts'
import {
  ITEM_TAGS,
  ITEM_MASK,
  buildDigestEntryTag,
  readDigestEntry,
  writeDigestEntry,
  type DigestEntry,
} from './digest.ts'
import type { Entry } from './entry.ts'
import type { NodeState } from './node-state.ts'

/**
 * The message types. A message consists of a header and a list of items, and has the same format in
 * datagrams and on streams.
 *
 *     checksum(4) format(1) kind(1) flags(1) proof(4) echo(4) │ digest … deltas … │ padding
 *
 *     ask         the initiator's digest                            ──▶
 *     answer      changes that the initiator is missing, and        ◀──
 *                 digest entries for what the responder is missing
 *     push        changes that the responder is missing             ──▶
 */
export const MESSAGE_KINDS = [
  'ask',
  'answer',
  'push',
  'sync-ask',
  'sync-answer',
  'sync-push',
] as const
export type MessageKind = (typeof MESSAGE_KINDS)[number]

export interface Message {
  readonly kind: MessageKind
  /**
   * An address validation cookie. The receiver returns it as `echoedProof` to prove that its source
   * address is not spoofed.
   */
  readonly proof: number
  readonly echoedProof: number
  /** True if the digest covers every node that the sender knows. */
  readonly complete: boolean
  /** True if the receiver is too far behind to catch up over UDP and should sync over a stream. */
  readonly shouldSync: boolean
  readonly digestEntries: readonly DigestEntry[]
  readonly nodeDeltas: readonly NodeDelta[]
}

/** Cumulative counts of the digest and key-value entries sent or received, for metrics. */
export interface ItemCounters {
  digestEntries: number
  /** The number of key-value entries in node deltas. */
  entries: number
}

const FORMAT_VERSION = 1
const HEADER_BYTES = 15
const CHECKSUM_BYTES = 4
const FLAGS_POSITION = 6
const COMPLETE_FLAG = 0x01
const SHOULD_SYNC_FLAG = 0x02

/** Builds a single message of at most `bytesMax` bytes, one item at a time. */
export class MessageWriter {
  private readonly writer: ByteWriter
  private readonly counters: ItemCounters
  private flags = 0

  /** The writer counts each item that it writes in `counters`. */
  constructor(
    header: Pick<Message, 'kind' | 'proof' | 'echoedProof'>,
    bytesMax: number,
    counters: ItemCounters = { digestEntries: 0, entries: 0 },
  ) {
    this.counters = counters
    this.writer = new ByteWriter(Math.max(bytesMax, HEADER_BYTES))
    this.writer.uint32(0)
    this.writer.byte(FORMAT_VERSION)
    this.writer.byte(MESSAGE_KINDS.indexOf(header.kind))
    this.writer.byte(0)
    this.writer.uint32(header.proof)
    this.writer.uint32(header.echoedProof)
  }

  get isEmpty(): boolean {
    return this.writer.length === HEADER_BYTES
  }

  /** Writes a digest entry. Returns false if it did not fit. */
  digestEntry(digestEntry: DigestEntry): boolean {
    const itemStart = this.writer.length
    this.writer.byte(buildDigestEntryTag(ITEM_TAGS.digestEntry, digestEntry))
    writeDigestEntry(this.writer, digestEntry)
    if (this.writer.overflowed) {
      this.writer.rewind(itemStart)
      return false
    }
    this.counters.digestEntries += 1
    return true
  }

  /**
   * Writes a node's changes that are newer than `readerVersion`, the receiver's version. Returns
   * the version that the receiver will reach, which is `readerVersion` if no change fit in the
   * packet.
   */
  writeNodeDelta(digestEntry: DigestEntry, state: NodeState, readerVersion: number): number {
    const { reachedVersion, entryCount } = writeNodeDelta(
      this.writer,
      digestEntry,
      state,
      readerVersion,
    )
    this.counters.entries += entryCount
    return reachedVersion
  }

  markComplete(): void {
    this.flags |= COMPLETE_FLAG
  }

  recommendSync(): void {
    this.flags |= SHOULD_SYNC_FLAG
  }

  pad(length: number): void {
    this.writer.pad(length)
  }

  finish(): Uint8Array {
    this.writer.patch(FLAGS_POSITION, this.flags)
    const bytes = this.writer.finish()
    const checksumValue = checksum(bytes, CHECKSUM_BYTES)
    for (let i = 0; i < CHECKSUM_BYTES; i++) bytes[i] = checksumValue >>> (24 - 8 * i)
    return bytes
  }
}

/** Decodes a message, or returns undefined if it is invalid. The result does not alias `bytes`. */
export function decodeMessage(bytes: Uint8Array): Message | undefined {
  const reader = new ByteReader(bytes)
  if (reader.uint32() !== checksum(bytes, CHECKSUM_BYTES)) return undefined
  const format = reader.byte()
  const kind = MESSAGE_KINDS[reader.byte()]
  const flags = reader.byte()
  const proof = reader.uint32()
  const echoedProof = reader.uint32()
  if (reader.failed || format !== FORMAT_VERSION || kind === undefined) return undefined
  const items = readItems(reader)
  if (items === undefined) return undefined
  const complete = (flags & COMPLETE_FLAG) !== 0
  const shouldSync = (flags & SHOULD_SYNC_FLAG) !== 0
  return { kind, proof, echoedProof, complete, shouldSync, ...items }
}

type Items = Pick<Message, 'digestEntries' | 'nodeDeltas'>

function readItems(reader: ByteReader): Items | undefined {
  const digestEntries: DigestEntry[] = []
  const nodeDeltas: NodeDelta[] = []
  let tag = reader.atEnd ? ITEM_TAGS.end : reader.byte()
  while (tag !== ITEM_TAGS.end) {
    if ((tag & ITEM_MASK) === ITEM_TAGS.digestEntry) {
      const digestEntry = readDigestEntry(reader, tag)
      if (digestEntry === undefined) return undefined
      digestEntries.push(digestEntry)
      tag = readNextTag(reader)
    } else if ((tag & ITEM_MASK) === ITEM_TAGS.nodeDelta) {
      const result = readNodeDelta(reader, tag)
      if (result === undefined) return undefined
      nodeDeltas.push(result.nodeDelta)
      tag = result.nextTag
    } else return undefined
  }
  return { digestEntries, nodeDeltas }
}

function readNodeDelta(reader: ByteReader, tag: number): NodeDeltaResult | undefined {
  const header: NodeDeltaHeader | undefined = readNodeDeltaHeader(reader, tag)
  if (header === undefined) return undefined
  const entries: Entry[] = []
  let previousVersion = header.fromVersion
  let next = readNextTag(reader)
  while ((next & ITEM_MASK) === ITEM_TAGS.entry) {
    const entry = readNodeDeltaEntry(reader, next, previousVersion)
    if (entry === undefined) return undefined
    entries.push(entry)
    previousVersion = entry.version
    next = readNextTag(reader)
  }
  const nodeDelta = toNodeDelta(header, entries)
  return nodeDelta === undefined ? undefined : { nodeDelta, nextTag: next }
}

interface NodeDeltaResult {
  readonly nodeDelta: NodeDelta
  readonly nextTag: number
}

function readNextTag(reader: ByteReader): number {
  return reader.atEnd ? ITEM_TAGS.end : reader.byte()
}
