import { assert } from '#std/assert.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { BandwidthLimiter } from './bandwidth-limiter.ts'
import type { StreamKind, Upstream } from './upstream.ts'

/**
 * How many bytes a throttled stream may write when it resumes, before the bandwidth limit is
 * checked again.
 */
const WRITE_QUANTUM_BYTES = 64 * 1024

/** Wraps an upstream so that its streams share a bandwidth limit with other streams. */
export class ThrottledUpstream implements Upstream {
  private readonly upstream: Upstream
  private readonly bandwidthLimiter: BandwidthLimiter

  constructor(upstream: Upstream, bandwidthLimiter: BandwidthLimiter) {
    this.upstream = upstream
    this.bandwidthLimiter = bandwidthLimiter
  }

  get canOpenStream(): boolean {
    return this.upstream.canOpenStream
  }

  get confirms(): boolean {
    return this.upstream.confirms === true
  }

  open(
    handler: StreamHandler,
    kind?: StreamKind,
    pathRequest?: Uint8Array,
    caller?: string,
  ): Stream | undefined {
    const throttledStream = new ThrottledStream(handler, this.bandwidthLimiter)
    return throttledStream.open(this.upstream, kind, pathRequest, caller)
      ? throttledStream
      : undefined
  }
}

/**
 * Wraps a stream and throttles both its peer and its consumer:
 *
 *     peer ──data──▶ consumer ──consumed──▶ [queued while over the limit] ──credit──▶ peer
 *     consumer ──write──▶ peer    drain fires when there is room and the limiter allows it
 *
 * Data that has already arrived is delivered immediately. Withholding flow control credit delays
 * the data that follows.
 */
class ThrottledStream implements Stream {
  private readonly bandwidthLimiter: BandwidthLimiter
  private handler: StreamHandler
  private readonly inboundReservation: ByteReservation
  private readonly outboundReservation: ByteReservation
  private innerStream: Stream | undefined
  /** Consumed bytes for which the peer has not received flow control credit yet. */
  private uncreditedBytes = 0
  private isSendBufferFull = false
  private isWriteThrottled = false

  constructor(handler: StreamHandler, bandwidthLimiter: BandwidthLimiter) {
    this.handler = handler
    this.bandwidthLimiter = bandwidthLimiter
    this.inboundReservation = new ByteReservation(bandwidthLimiter)
    this.outboundReservation = new ByteReservation(bandwidthLimiter)
  }

  open(upstream: Upstream, kind?: StreamKind, pathRequest?: Uint8Array, caller?: string): boolean {
    this.innerStream = upstream.open(this.peerHandler, kind, pathRequest, caller)
    return this.innerStream !== undefined
  }

  attach(handler: StreamHandler): void {
    this.handler = handler
  }

  flushOpen(): void {
    this.stream.flushOpen()
  }

  write(bytes: Uint8Array): boolean {
    return this.afterWrite(bytes.length, this.stream.write(bytes))
  }

  writeBorrowed(bytes: Uint8Array): boolean {
    return this.afterWrite(bytes.length, this.stream.writeBorrowed(bytes))
  }

  end(): void {
    this.outboundReservation.close()
    this.stream.end()
  }

  finish(): void {
    this.close()
    this.stream.finish()
  }

  reset(reason?: string, resetCode?: number): void {
    this.close()
    this.stream.reset(reason, resetCode)
  }

  resetAfterData(reason?: string, resetCode?: number): void {
    this.close()
    this.stream.resetAfterData(reason, resetCode)
  }

  decline(reason?: string): void {
    this.close()
    this.stream.decline(reason)
  }

  confirm(): void {
    this.stream.confirm()
  }

  consumed(byteCount: number): void {
    const isQueued = this.uncreditedBytes > 0
    this.uncreditedBytes += byteCount
    if (isQueued) return
    if (this.bandwidthLimiter.isInDebt) this.bandwidthLimiter.wait(() => this.returnCredit())
    else this.returnCredit()
  }

  get id(): number {
    return this.stream.id
  }

  get client(): string {
    return this.stream.client
  }

  set client(address: string) {
    this.stream.client = address
  }

  get isResumePath(): boolean {
    return this.stream.isResumePath === true
  }

  get overdue(): Stream['overdue'] {
    return this.stream.overdue
  }

  get isClosed(): boolean {
    return this.stream.isClosed
  }

  get peerEnded(): boolean {
    return this.stream.peerEnded
  }

  get receivedBytes(): number {
    return this.stream.receivedBytes
  }

  get hasBackpressure(): boolean {
    return this.queuedBytes > 0 || this.stream.hasBackpressure === true
  }

  get queuedBytes(): number {
    return this.stream.queuedBytes
  }

  private readonly peerHandler: Required<Omit<StreamHandler, 'onEarlyEnd'>> = {
    opened: () => this.handler.opened?.(),
    confirmed: () => this.handler.confirmed?.(),
    onCredit: () => this.handler.onCredit?.(),
    onUnresponsive: (error) => this.handler.onUnresponsive?.(error),
    data: (bytes) => {
      this.inboundReservation.use(bytes.length)
      this.handler.data(bytes)
    },
    end: () => {
      this.inboundReservation.close()
      this.handler.end()
    },
    drain: () => {
      this.isSendBufferFull = false
      if (!this.isWriteThrottled) this.handler.drain()
    },
    reset: (error) => {
      this.close()
      this.handler.reset(error)
    },
  }

  private afterWrite(byteCount: number, hasRoom: boolean): boolean {
    this.outboundReservation.use(byteCount)
    this.isSendBufferFull = !hasRoom
    if (!this.isWriteThrottled && this.bandwidthLimiter.isInDebt) {
      this.isWriteThrottled = true
      this.bandwidthLimiter.wait(() => this.resumeWriting())
    }
    return !this.isSendBufferFull && !this.isWriteThrottled
  }

  private get stream(): Stream {
    assert(this.innerStream !== undefined, 'the stream must be opened before it is used')
    return this.innerStream
  }

  private returnCredit(): void {
    const { uncreditedBytes } = this
    this.uncreditedBytes = 0
    this.inboundReservation.reserve(uncreditedBytes)
    this.stream.consumed(uncreditedBytes)
  }

  private resumeWriting(): void {
    this.isWriteThrottled = false
    this.outboundReservation.reserve(WRITE_QUANTUM_BYTES)
    if (!this.isSendBufferFull && !this.isClosed) this.handler.drain()
  }

  private close(): void {
    this.inboundReservation.close()
    this.outboundReservation.close()
  }
}

/**
 * Reserves bytes for one direction from the rate limiter in advance, so that streams which resume
 * at the same moment do not overdraw it together.
 */
class ByteReservation {
  private readonly bandwidthLimiter: BandwidthLimiter
  private reservedBytes = 0
  private isClosed = false

  constructor(bandwidthLimiter: BandwidthLimiter) {
    this.bandwidthLimiter = bandwidthLimiter
  }

  /** Charges bytes that are being transferred now, using the reservation first. */
  use(byteCount: number): void {
    const reservedBytesUsed = Math.min(this.reservedBytes, byteCount)
    this.reservedBytes -= reservedBytesUsed
    if (byteCount > reservedBytesUsed) this.bandwidthLimiter.consume(byteCount - reservedBytesUsed)
  }

  reserve(byteCount: number): void {
    if (this.isClosed) return
    this.bandwidthLimiter.consume(byteCount)
    this.reservedBytes += byteCount
  }

  /** Refunds the unused reservation when the stream ends. */
  close(): void {
    this.isClosed = true
    this.bandwidthLimiter.consume(-this.reservedBytes)
    this.reservedBytes = 0
  }
}
