import { YamuxError } from '../yamux/errors.ts'
import type { Stream, StreamHandler } from '../yamux/stream.ts'
import { FrameDecoder, type FrameHandler } from './frame-decoder.ts'
import { encodeFrame, encodeHeader, encodeStatus, type Status } from './frame.ts'

export interface PathHandler extends FrameHandler {
  /** Called after the frames of one chunk, or at a protocol violation. */
  onRead(isValid: boolean): void
  flushAndDrain(): void
  markUnresponsive(error: YamuxError): void
  onPathLost(error: YamuxError): void
}

/**
 * An acknowledgement only frees the sender's memory, and is as large as a small message. It is
 * therefore delayed until one of these limits is reached. Reads are limited because a sender may
 * retain an object for each write. A sender that is short of memory asks with a ping.
 */
export const DELAYED_ACK = { bytesMax: 2 * 1024, readsMax: 32, delayMsMax: 60_000 } as const
/** V8 allocates arrays of up to 64 bytes on its heap, which is cheaper than a second write. */
const COPIED_BODY_BYTES_MAX = 60
const NO_BYTES = new Uint8Array(0)

/**
 * A stream that carries a resumable connection for a while. It is always read at once, so that an
 * acknowledgement never waits behind data for a slow consumer.
 */
export class Path implements StreamHandler {
  readonly stream: Stream
  /** Whether this side knows from which offset to send. */
  isSynced: boolean
  isBlocked = false
  needsStatus = false
  hasSentEnd = false
  /** The `received` offset in the last status sent. */
  reportedOffset = 0
  /** The latest and the lowest end-to-end RTT, or 0 until it is measured. */
  rttMs = 0
  rttMinMs = 0
  /** The latest ping received. */
  peerPing = 0
  private readonly decoder: FrameDecoder
  private handler: PathHandler | undefined
  private ping = 0
  private pingSentAtMs: number | undefined
  private readsSinceStatus = 0
  private ackDueAtMs: number | undefined

  constructor(stream: Stream, handler: PathHandler, isFirst: boolean) {
    this.stream = stream
    // The replay buffer is charged for the same bytes.
    stream.isQueueCharged = false
    this.handler = handler
    this.isSynced = isFirst
    this.decoder = new FrameDecoder(handler)
  }

  get isAwaitingPong(): boolean {
    return this.pingSentAtMs !== undefined
  }

  /** Makes the next status ask for a reply. */
  requestPong(nowMs: number): void {
    this.ping += 1
    this.pingSentAtMs = nowMs
    this.needsStatus = true
  }

  /** Returns true if the status shows that the path works: it is the first one, or a pong. */
  onStatus({ ping, pong }: Status, nowMs: number): boolean {
    const { isSynced, pingSentAtMs } = this
    this.isSynced = true
    this.needsStatus ||= ping !== this.peerPing
    this.peerPing = ping
    if (pingSentAtMs === undefined || pong !== this.ping) return !isSynced
    this.pingSentAtMs = undefined
    this.rttMs = Math.max(1, nowMs - pingSentAtMs)
    this.rttMinMs = Math.min(this.rttMinMs || Infinity, this.rttMs)
    return true
  }

  /** Requests a status if the bytes up to `received` are due for one. Called on each tick. */
  scheduleAck(received: number, nowMs: number): void {
    if (received <= this.reportedOffset) return
    this.ackDueAtMs ??= nowMs + DELAYED_ACK.delayMsMax
    this.needsStatus ||=
      received - this.reportedOffset >= DELAYED_ACK.bytesMax ||
      this.readsSinceStatus >= DELAYED_ACK.readsMax ||
      nowMs >= this.ackDueAtMs
  }

  sendStatus(received: number, limit: number): void {
    this.needsStatus = false
    this.reportedOffset = received
    this.readsSinceStatus = 0
    this.ackDueAtMs = undefined
    const status = encodeStatus({ received, limit, ping: this.ping, pong: this.peerPing })
    this.isBlocked = !this.stream.write(status)
  }

  send(type: number, body: Uint8Array = NO_BYTES): void {
    const isSmall = body.length <= COPIED_BODY_BYTES_MAX
    if (!isSmall) this.stream.write(encodeHeader(type, body.length))
    this.isBlocked = !this.stream.write(isSmall ? encodeFrame(type, body) : body)
  }

  /** Resets the stream, and ignores whatever still arrives on it. */
  close(resetCode?: number): void {
    this.handler = undefined
    this.stream.reset(undefined, resetCode)
  }

  // StreamHandler.

  data(bytes: Uint8Array): void {
    this.readsSinceStatus += 1
    this.handler?.onRead(this.decoder.push(bytes))
    this.stream.consumed(bytes.length)
  }

  /** Neither end sends a FIN on a path, so this comes from a hop that is closing. */
  end(): void {
    this.reset(new YamuxError('connection-lost'))
  }

  drain(): void {
    this.isBlocked = false
    this.handler?.flushAndDrain()
  }

  onUnresponsive(error: YamuxError): void {
    this.handler?.markUnresponsive(error)
  }

  reset(error: YamuxError): void {
    const { handler } = this
    this.close()
    handler?.onPathLost(error)
  }
}
