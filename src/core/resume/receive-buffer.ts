import { ByteQueue } from '#std/byte-queue.ts'
import { ChunkCoalescer } from '#std/chunk-coalescer.ts'
import { ReceiveWindow, type WindowOwner } from '../yamux/flow-control.ts'

/** A slow consumer gets this many tiny chunks individually. Later ones are coalesced. */
const TINY_CHUNK_BYTES = 16
const TINY_CHUNKS_MAX = 1_024

export interface ReceiveOwner extends WindowOwner {
  /** Passes payload to the consumer. */
  deliver(bytes: Uint8Array): void
}

/** The incoming bytes of a connection, from the frame decoder until they are consumed. */
export class ReceiveBuffer {
  /** The number of payload bytes received. */
  offset = 0
  hasEnded = false
  readonly window: ReceiveWindow
  /** The payload of the current read. It joins small frames, so that they cost one write. */
  private readonly decoded = new ByteQueue()
  private readonly coalescer = new ChunkCoalescer(TINY_CHUNK_BYTES, TINY_CHUNKS_MAX)
  private readonly owner: ReceiveOwner

  constructor(owner: ReceiveOwner) {
    this.window = new ReceiveWindow(owner)
    this.owner = owner
  }

  /** The offset up to which the peer may send. */
  get limit(): number {
    return this.offset + this.window.availableBytes
  }

  /** Returns false if the peer was not allowed to send these bytes. */
  push(bytes: Uint8Array): boolean {
    if (this.hasEnded || !this.window.reserve(bytes.length)) return false
    this.offset += bytes.length
    this.decoded.push(bytes)
    return true
  }

  /** Passes the pushed bytes to the consumer. */
  deliver(): void {
    const { decoded, window, coalescer } = this
    while (decoded.byteLength > 0) {
      const bytes = decoded.shift(Infinity)
      const chunk = coalescer.add(bytes, window.bufferedBytes > 0)
      window.deliver(bytes.length)
      if (chunk !== undefined || coalescer.isFull) this.flushCoalesced()
      if (chunk !== undefined) this.owner.deliver(chunk)
    }
    if (this.hasEnded) this.flushCoalesced()
  }

  /** Returns true if the limit has increased. */
  consume(byteCount: number): boolean {
    const credit = this.window.consume(byteCount)
    if (this.window.bufferedBytes === this.coalescer.pendingBytes) this.flushCoalesced()
    return credit > 0
  }

  flushCoalesced(): void {
    if (this.coalescer.pendingBytes > 0) this.owner.deliver(this.coalescer.flush())
  }
}
