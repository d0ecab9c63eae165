import type { Socket } from 'node:net'

/** Chunks up to this size are coalesced, which is cheaper than several writes. */
const COALESCED_BYTES_MAX = 4_096

/** A batch is flushed early at this size, so that flow control does not stall the upstreams. */
const BATCH_BYTES_MAX = 96 * 1024

/** With this many unsent bytes the socket is congested, and streams queue their data instead. */
const UNSENT_BYTES_MAX = 128 * 1024

export interface SocketOutputHandler {
  /** Signals backpressure. Called with `true` again whenever a congested socket makes progress. */
  onCongestionChange(isCongested: boolean): void
}

/** Batches a connection's frames into as few socket writes as possible. */
export class SocketOutput {
  private readonly socket: Socket
  private readonly handler: SocketOutputHandler
  private chunks: Uint8Array[] = []
  private chunkBytes = 0
  private isCongested = false
  /** When data was first queued, or when the socket last accepted a batch. */
  private lastProgressAtMs = 0

  constructor(socket: Socket, handler: SocketOutputHandler) {
    this.socket = socket
    this.handler = handler
  }

  add(bytes: Uint8Array): void {
    this.chunks.push(bytes)
    this.chunkBytes += bytes.length
    if (this.chunkBytes >= BATCH_BYTES_MAX) this.flush()
  }

  flush(): void {
    const { chunks, socket } = this
    if (chunks.length === 0) return
    this.chunks = []
    this.chunkBytes = 0
    if (!socket.writable) return
    if (socket.writableLength === 0) this.lastProgressAtMs = performance.now()
    const coalescedChunks = coalesceSmallChunks(chunks)
    const lastChunk = coalescedChunks.pop() as Uint8Array
    socket.cork()
    for (const chunk of coalescedChunks) socket.write(chunk)
    socket.write(lastChunk, this.onWritten)
    socket.uncork()
    if (this.isCongested || socket.writableLength < UNSENT_BYTES_MAX) return
    this.isCongested = true
    this.handler.onCongestionChange(true)
  }

  /** How long the socket has had pending data without making progress. */
  stalledMs(nowMs: number): number {
    return this.socket.writableLength === 0 ? 0 : nowMs - this.lastProgressAtMs
  }

  private readonly onWritten = (error?: Error | null): void => {
    this.lastProgressAtMs = performance.now()
    if (error || !this.isCongested) return
    this.isCongested = this.socket.writableLength >= UNSENT_BYTES_MAX
    this.handler.onCongestionChange(this.isCongested)
  }
}

function coalesceSmallChunks(chunks: readonly Uint8Array[]): Uint8Array[] {
  const coalescedChunks: Uint8Array[] = []
  let start = 0
  for (let end = 0; end <= chunks.length; end++) {
    const chunk = chunks[end]
    if (chunk !== undefined && chunk.length <= COALESCED_BYTES_MAX) continue
    if (end > start) coalescedChunks.push(Buffer.concat(chunks.slice(start, end)))
    if (chunk !== undefined) coalescedChunks.push(chunk)
    start = end + 1
  }
  return coalescedChunks
}
