import { YamuxError } from '../yamux/errors.ts'
import type { Stream, StreamHandler } from '../yamux/stream.ts'
import type { MessageTransport } from './message-transport.ts'
import { HEADROOM_BYTES } from '../mux/transport.ts'
import type { TransportHandler } from '../mux/transport.ts'
import { isFlood } from '../mux/transport.ts'
import { CloseCode, WebSocketError } from './error.ts'

/** The close code that means RST, from the range for private use (RFC 6455 §7.4.2). */
export const RESET_CODE = 4001

/** The peer is paused while this many bytes were received and not consumed. */
const HELD_BYTES_MAX = 256 * 1024

/** With more unsent bytes, the writer has to wait. */
const BACKLOG_BYTES_MAX = 128 * 1024

/** Payloads from this size on are passed by reference: copying costs more than an iovec. */
const BY_REFERENCE_BYTES = 16 * 1024

/** Larger writes are split. All implementations accept messages of this size. */
const MESSAGE_BYTES = 256 * 1024

export interface WebSocketStreamOptions {
  /** Whether both ends support half-close. */
  readonly halfCloses: boolean
  /** The peer sent too many frames without content. An open stream is then reset. */
  readonly flooded?: () => void
}

/**
 * One TCP connection over a WebSocket, as a stream. Its bytes are binary messages. If both ends
 * support half-close, an empty message is the FIN of its direction:
 *
 *     open ── end(): empty message ──▶ localEnded ──┐ peer's empty message
 *      └───── peer's empty message ──▶ peerEnded ───┴ end(): empty message ──▶ Close 1000: closed
 *
 * Without half-close, the end of one direction is a Close, which ends both: the handler gets `end`,
 * then `reset` with the code `ended`. Any other Close, or a lost connection, is a reset. `reset`
 * sends RESET_CODE.
 */
export class WebSocketStream implements Stream, TransportHandler {
  readonly id = 0
  client = ''
  /** Hears the end of the WebSocket. Without a cause, the peer has read all that was sent. */
  whenClosed: ((cause: Error | undefined) => void) | undefined
  private readonly transport: MessageTransport
  private readonly halfCloses: boolean
  private readonly flooded: (() => void) | undefined
  private handler: StreamHandler | undefined
  private received = 0
  private heldBytes = 0
  private isHeldUp = false
  private sent = 0
  private localEnded = false
  private remoteEnded = false
  private isReset = false
  /** A `write` returned false, and `drain` has not followed yet. */
  private owesDrain = false

  /** Delivers nothing before the first `attach`. */
  constructor(transport: MessageTransport, { halfCloses, flooded }: WebSocketStreamOptions) {
    this.transport = transport
    this.halfCloses = halfCloses
    this.flooded = flooded
  }

  get isClosed(): boolean {
    return this.isReset || (this.localEnded && this.remoteEnded)
  }

  get peerEnded(): boolean {
    return this.remoteEnded
  }

  get receivedBytes(): number {
    return this.received
  }

  /** Bytes that were written. */
  get sentBytes(): number {
    return this.sent
  }

  get queuedBytes(): number {
    return this.transport.bufferedBytes
  }

  attach(handler: StreamHandler): void {
    const isFirst = this.handler === undefined
    this.handler = handler
    if (!isFirst) return
    this.transport.pingWhenSilent?.()
    this.transport.start(this)
  }

  flushOpen(): void {
    // The handshake opened the stream.
  }

  write(bytes: Uint8Array): boolean {
    if (this.isClosed || this.localEnded || bytes.length === 0) return true
    this.sent += bytes.length
    for (let from = 0; from < bytes.length; from += MESSAGE_BYTES) {
      this.send(bytes.subarray(from, from + MESSAGE_BYTES))
    }
    // After a `false`, all further writes return false until the transport is empty.
    this.owesDrain ||= this.transport.bufferedBytes > BACKLOG_BYTES_MAX
    return !this.owesDrain
  }

  writeLent(bytes: Uint8Array): boolean {
    return this.write(new Uint8Array(bytes))
  }

  end(): void {
    if (this.isClosed || this.localEnded) return
    this.localEnded = true
    if (this.halfCloses) this.transport.send([emptyPiece(0)], 0)
    if (this.remoteEnded || !this.halfCloses) this.transport.closeAfterDelivery()
  }

  /** With half-close, the peer gets the end of this direction before the reset. */
  finish(): void {
    this.end()
    this.reset()
  }

  reset(): void {
    if (this.isClosed) return
    this.isReset = true
    this.transport.close(RESET_CODE)
  }

  /** A WebSocket cannot express the difference. */
  decline(): void {
    this.reset()
  }

  confirm(): void {
    // The handshake's 101 is the confirmation.
  }

  consumed(byteCount: number): void {
    this.heldBytes -= byteCount
    if (!this.isHeldUp || this.heldBytes > HELD_BYTES_MAX / 2) return
    this.isHeldUp = false
    this.transport.resume()
  }

  // TransportHandler: called by the transport.

  bytes(chunk: Uint8Array): void {
    if (this.isClosed) return
    if (this.remoteEnded) return this.violated()
    this.received += chunk.length
    this.heldBytes += chunk.length
    this.handler?.data(chunk)
    if (this.heldBytes < HELD_BYTES_MAX || this.isHeldUp || this.isClosed) return
    this.isHeldUp = true
    this.transport.pause()
  }

  emptyMessage(): void {
    if (!this.halfCloses || this.isClosed) return
    if (this.remoteEnded) return this.violated()
    this.peerFinished()
    if (this.localEnded) this.transport.closeAfterDelivery()
  }

  drained(): void {
    if (!this.owesDrain) return
    this.owesDrain = false
    if (!this.isClosed) this.handler?.drain()
  }

  transportClosed(cause: Error | undefined): void {
    if (isFlood(cause)) this.flooded?.()
    this.whenClosed?.(this.isEnd(cause) ? undefined : cause)
    if (this.isClosed) return
    if (!this.isEnd(cause)) return this.lose(cause ?? new Error('closed before its end'))
    if (!this.remoteEnded) this.peerFinished()
    if (this.isClosed) return
    this.isReset = true
    this.handler?.reset(new YamuxError('ended'))
  }

  /**
   * With half-close, a WebSocket closes only after both directions ended. The Go Piko sends
   * no Close: it ends the connection, which means the end of both directions.
   */
  private isEnd(cause: Error | undefined): boolean {
    if (this.halfCloses) return false
    return cause === undefined || (cause instanceof WebSocketError && cause.code === 'no-close')
  }

  private peerFinished(): void {
    this.remoteEnded = true
    this.handler?.end()
  }

  private violated(): void {
    this.transport.close(CloseCode.protocolError)
    this.lose(new Error('the peer sent data after its end'))
  }

  private lose(cause: Error): void {
    this.isReset = true
    this.handler?.reset(new YamuxError('reset', undefined, { cause }))
  }

  private send(bytes: Uint8Array): void {
    const { transport } = this
    if (bytes.length >= BY_REFERENCE_BYTES && !transport.overwrites) {
      transport.send([emptyPiece(0), bytes], bytes.length)
    } else {
      const piece = emptyPiece(bytes.length)
      piece.set(bytes)
      transport.send([piece], bytes.length)
    }
  }
}

/** A buffer for `byteCount` bytes, with the headroom that a transport needs. */
function emptyPiece(byteCount: number): Uint8Array {
  return Buffer.allocUnsafe(HEADROOM_BYTES + byteCount).subarray(HEADROOM_BYTES)
}
