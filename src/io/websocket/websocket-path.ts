import type { CoarseTimer } from '../net/loop/coarse-timer.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import type { MessageTransport } from './message-transport.ts'
import { WebSocketStream } from './tcp-stream.ts'

export interface WebSocketPathOptions {
  readonly timer: CoarseTimer
  readonly flooded?: () => void
}

/** The writes of one tick share a message, so that a frame header costs no system call. */
const BATCH_MAX = { bytes: 128 * 1024, parts: 64 }
/** A peer that has paused reading cannot answer pings. Its own pings show that it is alive. */
const PING_INTERVAL_MS = 5_000
/** After this many seconds without a byte from the peer, ping it, then report it. */
const SILENCE_S = { ping: 4, unresponsive: 8 }

/**
 * A WebSocket that is a path of a resumable connection (src/core/resume). Frames carry the
 * half-close, so an empty message instead reports that a hop behind the node is unresponsive.
 */
export class WebSocketPath extends WebSocketStream {
  override isResumePath = true
  private readonly batch: Uint8Array[] = []
  private batchBytes = 0
  private readonly stopTicking: () => void
  private lastReceivedBytes = 0
  private silentS = 0

  constructor(transport: MessageTransport, { timer, flooded = () => {} }: WebSocketPathOptions) {
    super(transport, { supportsHalfClose: true, flooded })
    this.stopTicking = timer.add(this)
    transport.enableIdlePings?.(PING_INTERVAL_MS)
  }

  /** Counts ticks rather than time, so that a suspended process does not blame its peer. */
  tick(): void {
    if (this.isClosed) return this.stopTicking()
    const { receivedBytes } = this.transport
    const isSilent = receivedBytes === this.lastReceivedBytes && !this.isPaused
    this.silentS = isSilent ? this.silentS + 1 : 0
    this.lastReceivedBytes = receivedBytes ?? 0
    if (this.silentS === SILENCE_S.ping) this.transport.sendPing?.()
    if (this.silentS === SILENCE_S.unresponsive) this.markUnresponsive()
  }

  reportUnresponsive(): void {
    if (!this.isClosed) this.sendMessage([], 0)
  }

  override onEmptyMessage(): void {
    this.markUnresponsive()
  }

  override end(): void {
    this.reset()
  }

  override reset(reason?: string, resetCode?: number): void {
    this.flush()
    super.reset(reason, resetCode)
  }

  protected override send(bytes: Uint8Array): void {
    if (this.batch.push(bytes) === 1) process.nextTick(this.flush)
    this.batchBytes += bytes.length
    if (this.batchBytes >= BATCH_MAX.bytes || this.batch.length >= BATCH_MAX.parts) this.flush()
  }

  private markUnresponsive(): void {
    if (!this.isClosed) this.handler?.onUnresponsive?.(new YamuxError('keep-alive-timeout'))
  }

  private readonly flush = (): void => {
    if (this.batchBytes > 0) this.sendMessage(this.batch.splice(0), this.batchBytes)
    this.batchBytes = 0
  }
}
