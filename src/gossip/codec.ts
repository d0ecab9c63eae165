import { ByteReader } from './byte-reader.ts'
import { ByteWriter } from './byte-writer.ts'
import { checksum } from './checksum.ts'
import {
  readNodeDeltaEntry,
  readNodeDeltaHead,
  toNodeDelta,
  writeNodeDelta,
  type NodeDelta,
  type NodeDeltaHead,
} from './delta.ts'
import {
  ITEM,
  ITEM_MASK,
  digestEntryTag,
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
export const KINDS = ['ask', 'answer', 'push', 'sync-ask', 'sync-answer', 'sync-push'] as const
export type MessageKind = (typeof KINDS)[number]

export interface Message {
  readonly kind: MessageKind
  /**
   * An address validation cookie. The receiver returns it as `echo` to prove that it can receive
   * packets at its address.
   */
  readonly proof: number
  readonly echo: number
  /** True if the digest covers every node that the sender knows. */
  readonly complete: boolean
  /** True if the receiver is too far behind to catch up over UDP and should sync over a stream. */
  readonly syncAdvised: boolean
  readonly digestEntries: readonly DigestEntry[]
  readonly nodeDeltas: readonly NodeDelta[]
}

/** Monotonic counters of the items written or read, for metrics. */
export interface ItemTally {
  digestEntries: number
  /** The number of key-value entries in node deltas. */
  entries: number
}

const FORMAT = 1
const HEADER_BYTES = 15
const CHECKED_FROM = 4
const FLAGS_POSITION = 6
const COMPLETE = 0x01
const SYNC_ADVISED = 0x02

/** Builds a single message of at most `bytesMax` bytes, one item at a time. */
export class MessageWriter {
  private readonly writer: ByteWriter
  private readonly tally: ItemTally
  private flags = 0

  /** `counters` is incremented for each item written. */
  constructor(
    head: Pick<Message, 'kind' | 'proof' | 'echo'>,
    bytesMax: number,
    tally: ItemTally = { digestEntries: 0, entries: 0 },
  ) {
    this.tally = tally
    this.writer = new ByteWriter(Math.max(bytesMax, HEADER_BYTES))
    this.writer.uint32(0)
    this.writer.byte(FORMAT)
    this.writer.byte(KINDS.indexOf(head.kind))
    this.writer.byte(0)
    this.writer.uint32(head.proof)
    this.writer.uint32(head.echo)
  }

  get isEmpty(): boolean {
    return this.writer.length === HEADER_BYTES
  }

  /** Writes a digest entry. Returns false if it did not fit. */
  digestEntry(digestEntry: DigestEntry): boolean {
    const mark = this.writer.length
    this.writer.byte(digestEntryTag(ITEM.digestEntry, digestEntry))
    writeDigestEntry(this.writer, digestEntry)
    if (this.writer.overflowed) {
      this.writer.rewind(mark)
      return false
    }
    this.tally.digestEntries += 1
    return true
  }

  /**
   * Writes the changes after `readerVersion`. Returns the version that the reader will have after
   * applying them, which is `readerVersion` if nothing fit.
   */
  nodeDelta(digestEntry: DigestEntry, state: NodeState, readerVersion: number): number {
    const { reached, entryCount } = writeNodeDelta(this.writer, digestEntry, state, readerVersion)
    this.tally.entries += entryCount
    return reached
  }

  markComplete(): void {
    this.flags |= COMPLETE
  }

  adviseSync(): void {
    this.flags |= SYNC_ADVISED
  }

  pad(length: number): void {
    this.writer.pad(length)
  }

  finish(): Uint8Array {
    this.writer.patch(FLAGS_POSITION, this.flags)
    const bytes = this.writer.finish()
    const sum = checksum(bytes, CHECKED_FROM)
    for (let i = 0; i < CHECKED_FROM; i++) bytes[i] = sum >>> (24 - 8 * i)
    return bytes
  }
}

/** Decodes a message, or returns undefined if it is invalid. The result does not alias `bytes`. */
export function decodeMessage(bytes: Uint8Array): Message | undefined {
  const reader = new ByteReader(bytes)
  if (reader.uint32() !== checksum(bytes, CHECKED_FROM)) return undefined
  const format = reader.byte()
  const kind = KINDS[reader.byte()]
  const flags = reader.byte()
  const proof = reader.uint32()
  const echo = reader.uint32()
  if (reader.failed || format !== FORMAT || kind === undefined) return undefined
  const items = readItems(reader)
  if (items === undefined) return undefined
  const complete = (flags & COMPLETE) !== 0
  const syncAdvised = (flags & SYNC_ADVISED) !== 0
  return { kind, proof, echo, complete, syncAdvised, ...items }
}

type Items = Pick<Message, 'digestEntries' | 'nodeDeltas'>

function readItems(reader: ByteReader): Items | undefined {
  const digestEntries: DigestEntry[] = []
  const nodeDeltas: NodeDelta[] = []
  let tag = reader.atEnd ? ITEM.end : reader.byte()
  while (tag !== ITEM.end) {
    if ((tag & ITEM_MASK) === ITEM.digestEntry) {
      const digestEntry = readDigestEntry(reader, tag)
      if (digestEntry === undefined) return undefined
      digestEntries.push(digestEntry)
      tag = nextTag(reader)
    } else if ((tag & ITEM_MASK) === ITEM.nodeDelta) {
      const read = readNodeDelta(reader, tag)
      if (read === undefined) return undefined
      nodeDeltas.push(read.nodeDelta)
      tag = read.nextTag
    } else return undefined
  }
  return { digestEntries, nodeDeltas }
}

function readNodeDelta(reader: ByteReader, tag: number): NodeDeltaRead | undefined {
  const head: NodeDeltaHead | undefined = readNodeDeltaHead(reader, tag)
  if (head === undefined) return undefined
  const entries: Entry[] = []
  let previous = head.from
  let next = nextTag(reader)
  while ((next & ITEM_MASK) === ITEM.entry) {
    const entry = readNodeDeltaEntry(reader, next, previous)
    if (entry === undefined) return undefined
    entries.push(entry)
    previous = entry.version
    next = nextTag(reader)
  }
  const nodeDelta = toNodeDelta(head, entries)
  return nodeDelta === undefined ? undefined : { nodeDelta, nextTag: next }
}

interface NodeDeltaRead {
  readonly nodeDelta: NodeDelta
  readonly nextTag: number
}

function nextTag(reader: ByteReader): number {
  return reader.atEnd ? ITEM.end : reader.byte()
}
