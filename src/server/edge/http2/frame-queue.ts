/** The layout of a connection and of its frames (RFC 9113 §3.4, §4.1, §6). */
const PREFACE_BYTES = 24
const HEADER_BYTES = 9
const DATA = 0
const HEADERS = 1
const RST_STREAM = 3
const SETTINGS = 4
const PING = 6
const END_STREAM = 1

/** So many frames cost node:http2 about as much as one new stream. */
const GROUP_FRAMES_MAX = 64

/** Enough bytes to see a flood of small frames. A chunk takes memory even if it has one byte. */
const BYTES_MAX = 256 * 1024
const CHUNKS_MAX = 256

/** Frames that leave the queue together. Only the first one may open a stream. */
interface FrameGroup {
  /** Bytes of the connection in front of it. */
  readonly offset: number
  readonly openedId: number | undefined
  frameCount: number
}

/** Is told of frames as they arrive, before they are taken. */
export interface FrameQueueHandler {
  /** The client has reset a stream whose head is still in the queue. */
  cancelled(): void
  /** So many PING, SETTINGS and empty DATA frames have arrived in one chunk. */
  controlFrames(count: number): void
}

/**
 * The bytes of an HTTP/2 client, from its preface on, in groups of frames that cost about the same.
 * Only the headers of frames are read. No byte is changed, dropped or checked: nghttp2 does that.
 */
export class FrameQueue {
  private readonly handler: FrameQueueHandler
  private readonly chunks: Uint8Array[] = []
  private readonly groups: FrameGroup[] = []
  private readonly openedIds = new Set<number>()
  private cancelledIds: number[] = []
  private lastOpenedId = 0
  private controlFrameCount = 0
  private pushedBytes = 0
  private takenBytes = 0
  /** Where the next frame begins, and the part of its header that has arrived. */
  private frameOffset = PREFACE_BYTES
  private readonly header = new DataView(new ArrayBuffer(HEADER_BYTES))
  private headerBytes = 0

  constructor(handler: FrameQueueHandler) {
    this.handler = handler
  }

  get isEmpty(): boolean {
    return this.pushedBytes === this.takenBytes
  }

  /** Whether the caller should stop reading. `push` still takes what was read. */
  get isFull(): boolean {
    return this.pushedBytes - this.takenBytes >= BYTES_MAX || this.chunks.length >= CHUNKS_MAX
  }

  /** Streams that the queued frames open and do not reset. */
  get streamCount(): number {
    return this.openedIds.size
  }

  /** Adds bytes, which must not change until they are taken. */
  push(chunk: Uint8Array): void {
    const chunkOffset = this.pushedBytes
    const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length)
    this.chunks.push(chunk)
    this.pushedBytes += chunk.length
    while (this.frameOffset + this.headerBytes < this.pushedBytes) {
      const at = this.frameOffset + this.headerBytes - chunkOffset
      if (this.headerBytes === 0 && at + HEADER_BYTES <= chunk.length) this.readHeader(view, at)
      else this.addHeaderByte(view.getUint8(at))
    }
    if (this.controlFrameCount > 0) this.handler.controlFrames(this.controlFrameCount)
    this.controlFrameCount = 0
  }

  /** Removes the bytes of the first groups, one at least. The last frame may be incomplete. */
  take(groupCount: number): Uint8Array[] {
    this.cancelledIds = []
    for (const { openedId: id } of this.groups.splice(0, groupCount)) {
      if (id !== undefined && !this.openedIds.delete(id)) this.cancelledIds.push(id)
    }
    const endOffset = this.groups[0]?.offset ?? this.pushedBytes
    const taken: Uint8Array[] = []
    while (this.takenBytes < endOffset) {
      const chunk = this.chunks.shift() as Uint8Array
      const piece = chunk.subarray(0, endOffset - this.takenBytes)
      if (piece.length < chunk.length) this.chunks.unshift(chunk.subarray(piece.length))
      taken.push(piece)
      this.takenBytes += piece.length
    }
    return taken
  }

  /** Whether the last `take` had the head of this stream, and the client had reset it by then. */
  isCancelled(streamId: number): boolean {
    return this.cancelledIds.includes(streamId)
  }

  /** For a header that is split between chunks. */
  private addHeaderByte(byte: number): void {
    this.header.setUint8(this.headerBytes, byte)
    this.headerBytes += 1
    if (this.headerBytes === HEADER_BYTES) this.readHeader(this.header, 0)
  }

  private readHeader(view: DataView, at: number): void {
    const payloadBytes = view.getUint32(at) >>> 8
    const type = view.getUint8(at + 3)
    const streamId = view.getUint32(at + 5) & 0x7f_ff_ff_ff
    if (type === HEADERS && streamId > this.lastOpenedId) this.addStream(streamId)
    else this.addFrame()
    this.frameOffset += HEADER_BYTES + payloadBytes
    this.headerBytes = 0
    const endsStream = (view.getUint8(at + 4) & END_STREAM) !== 0
    const isEmptyData = type === DATA && payloadBytes === 0 && !endsStream
    if (type === PING || type === SETTINGS || isEmptyData) this.controlFrameCount += 1
    if (type === RST_STREAM && this.openedIds.delete(streamId)) this.handler.cancelled()
  }

  private addStream(openedId: number): void {
    this.lastOpenedId = openedId
    this.openedIds.add(openedId)
    this.groups.push({ offset: this.frameOffset, openedId, frameCount: 1 })
  }

  private addFrame(): void {
    const last = this.groups.at(-1)
    if (last !== undefined && last.frameCount < GROUP_FRAMES_MAX) last.frameCount += 1
    else this.groups.push({ offset: this.frameOffset, openedId: undefined, frameCount: 1 })
  }
}
