import type { SessionConfig } from '../yamux/config.ts'
import { YamuxError } from '../yamux/errors.ts'
import { TypeAndFlags } from '../yamux/frame.ts'
import type { GoAwayCode } from '../yamux/frame.ts'
import { Session } from '../yamux/session.ts'
import type { SessionHost, Stream, StreamHandler } from '../yamux/session.ts'
import type { Ticking } from '../net/loop/coarse-timer.ts'
import { CoarseTimer } from '../net/loop/coarse-timer.ts'
import { DelayedFlush } from '../net/loop/delayed-flush.ts'
import { FrameBatch } from './frame-batch.ts'
import { YoungGenerationGc } from '../net/loop/young-generation-gc.ts'
import { SlabPool } from './slab-pool.ts'
import { isFlood } from './transport.ts'
import type { Transport, TransportHandler } from './transport.ts'
import { TurnFlush } from '../net/loop/turn-flush.ts'

/** The parts that all tunnels of a process share. Each program creates one instance. */
export class MuxShared {
  readonly slabs = new SlabPool()
  readonly turn = new TurnFlush()
  readonly delayed = new DelayedFlush()
  readonly timer = new CoarseTimer()
  readonly youngGc: YoungGenerationGc

  /** By default, for libraries, garbage collection is not changed. */
  constructor(youngGc = new YoungGenerationGc()) {
    this.youngGc = youngGc
  }
}

/** Receives the events of a tunnel. */
export interface MuxConnectionHandler {
  /** The peer opened a stream: attach a handler, or reset it, before returning. */
  accepted(stream: Stream): void
  /** The peer accepts no more streams. Open ones continue. */
  peerGoAway(): void
  /** This side reset a stream: it held too many bytes, or its peer exceeded a timeout. */
  gaveUp?(error: YamuxError): void
  /** The peer declined a stream, whose handler is called next. */
  serviceUnreachable?(): void
  /** The peer does not respond, and the session keeps its streams (`outageTimeoutMs`). */
  silent?(cause: YamuxError): void
  /** The peer responds again. A GoAway that it sent meanwhile has arrived before. */
  resumed?(): void
  /** The tunnel has ended, after the handlers of all streams were called. Called exactly once. */
  closed(error: YamuxError): void
}

/** With more unsent bytes, streams queue their data until the socket has drained. */
const CONGESTED_BYTES = 1024 * 1024

/** With more unsent bytes, the peer is flooding or stuck, and the tunnel is closed. */
const BUFFERED_BYTES_MAX = 16 * 1024 * 1024

const CONTROL_NUMBERS_KEPT = 384

/**
 * One tunnel: a yamux session on a transport. Frames are gathered in a batch and sent at the end of
 * the turn. A full socket slows down the session, and thereby the source of each stream.
 *
 * An ACK, and the FIN that closes a stream, are worth no packet of their own: they leave with the
 * next frame, or after a few milliseconds. They keep their place among the frames, so a reset never
 * overtakes the ACK that tells it from a refusal.
 */
export class MuxConnection implements SessionHost, TransportHandler, Ticking {
  readonly session: Session
  /** Bytes of the session that arrived, without the transport's own framing. */
  receivedBytes = 0
  private readonly transport: Transport
  private readonly owner: MuxConnectionHandler
  private readonly runtime: MuxShared
  private readonly batch: FrameBatch
  private readonly stopTicking: () => void
  /**
   * Frames without payload that follow the batch, three numbers each. In the batch they would hold
   * a slab until the end of the turn, and thousands of tunnels may answer a ping in one turn.
   */
  private readonly controls: number[] = []
  private controlsEnd = 0
  private isDelayed = false
  private onIdle: (() => void) | undefined
  private flushing = false
  private congested = false
  /** The number of unsent bytes at the last tick with a congested transport. */
  private stuckBytes = 0

  constructor(
    transport: Transport,
    owner: MuxConnectionHandler,
    { runtime, config }: { runtime: MuxShared; config: SessionConfig },
  ) {
    this.transport = transport
    this.owner = owner
    this.runtime = runtime
    this.batch = new FrameBatch(transport, runtime.slabs)
    this.session = new Session(config, this, performance.now())
    this.stopTicking = runtime.timer.add(this)
    transport.start(this)
  }

  /** Bytes of the session that were sent, without the transport's own framing. */
  get sentBytes(): number {
    return this.batch.sentBytes
  }

  /** Opens a stream to the peer; undefined if the session accepts no more. */
  open(handler: StreamHandler): Stream | undefined {
    return this.session.open(handler, performance.now())
  }

  /** Refuses new streams of the peer. Open ones continue. */
  goAway(): void {
    this.session.goAway()
    this.flush()
  }

  /** Asks the peer to open no more streams, but accepts those that are on their way. */
  retire(): void {
    this.session.retire()
    this.flush()
  }

  /** Informs the peer, ends every stream, and closes the transport once all bytes are sent. */
  close(code: GoAwayCode, error: YamuxError): void {
    this.session.close(code, error)
  }

  /** Calls `idle` once, as soon as no stream is open; immediately if none is open now. */
  whenIdle(idle: () => void): void {
    this.onIdle = idle
    this.checkIdle()
  }

  // SessionHost: called by the session.

  control(typeAndFlags: number, streamId: number, value: number): void {
    const { controls } = this
    controls[this.controlsEnd++] = typeAndFlags
    controls[this.controlsEnd++] = streamId
    controls[this.controlsEnd++] = value
    if (typeAndFlags === TypeAndFlags.ack) this.delay()
    else this.scheduleFlush()
  }

  data(flags: number, streamId: number, payload: Uint8Array): void {
    this.runtime.youngGc.add(payload.length)
    this.batchControls()
    // The type of a data frame is 0, so its first word is its flags alone.
    this.batch.data(flags, streamId, payload)
    this.scheduleFlush()
    if (this.batch.byteLength + this.transport.bufferedBytes > CONGESTED_BYTES) this.congest()
  }

  clockMs(): number {
    return performance.now()
  }

  accepted(stream: Stream): void {
    this.owner.accepted(stream)
  }

  peerGoAway(): void {
    this.owner.peerGoAway()
  }

  gaveUp(error: YamuxError): void {
    this.owner.gaveUp?.(error)
  }

  serviceUnreachable(): void {
    this.owner.serviceUnreachable?.()
  }

  silent(cause: YamuxError): void {
    this.owner.silent?.(cause)
  }

  resumed(): void {
    this.owner.resumed?.()
  }

  /**
   * The session ended, by itself or through `close`. Its last frames are sent before the socket
   * closes.
   */
  closed(error: YamuxError): void {
    this.stopTicking()
    this.flush()
    // A flooding peer would continue while its last frames are pending, so they are dropped.
    if (error.code === 'flood') this.transport.destroy()
    else this.transport.close()
    this.owner.closed(error)
  }

  /**
   * Called once a second. A congested transport that sent some bytes since the last call has not
   * stalled.
   */
  tick(nowMs: number): void {
    if (this.congested) {
      const { bufferedBytes } = this.transport
      if (bufferedBytes < this.stuckBytes) this.session.setCongested(true)
      this.stuckBytes = bufferedBytes
    }
    this.session.tick(nowMs)
    if (this.isUrgent) this.flush()
    // A stream may have been finished, and nothing was written for it.
    if (this.onIdle !== undefined) this.checkIdle()
  }

  // TransportHandler: called by the transport.

  bytes(chunk: Uint8Array): void {
    this.runtime.youngGc.add(chunk.length)
    this.receivedBytes += chunk.length
    this.session.receive(chunk, performance.now())
    if (this.onIdle !== undefined) this.checkIdle()
  }

  drained(): void {
    if (!this.congested) return
    this.congested = false
    this.session.setCongested(false)
  }

  transportClosed(cause: Error | undefined): void {
    const code = isFlood(cause) ? 'flood' : 'connection-lost'
    this.session.close(undefined, new YamuxError(code, undefined, { cause }))
  }

  /** At the end of a turn, sends all frames that streams wrote in it as one message. */
  flushTurn(): void {
    this.flushing = false
    if (this.isUrgent) this.flush()
    else if (this.controlsEnd > 0) this.delay()
    if (this.onIdle !== undefined) this.checkIdle()
    const { bufferedBytes } = this.transport
    if (bufferedBytes === 0) this.drained()
    else if (bufferedBytes > BUFFERED_BYTES_MAX) this.giveUp()
  }

  /** Sends all frames, also those that are not urgent. */
  flush(): void {
    this.batchControls()
    this.batch.flush()
  }

  /** Whether the peer may be waiting for one of the frames. */
  private get isUrgent(): boolean {
    const { controls, session } = this
    for (let i = 0; i < this.controlsEnd; i += 3) {
      const isLastFin = controls[i] === TypeAndFlags.fin && !session.has(controls[i + 1] as number)
      if (!isLastFin && controls[i] !== TypeAndFlags.ack) return true
    }
    return this.batch.byteLength > 0
  }

  private batchControls(): void {
    const { controls, batch } = this
    if (this.controlsEnd === 0) return
    for (let i = 0; i < this.controlsEnd; i += 3) {
      batch.control(controls[i] as number, controls[i + 1] as number, controls[i + 2] as number)
    }
    // A small array is kept: to empty it would free its memory, for each request.
    if (this.controlsEnd > CONTROL_NUMBERS_KEPT) controls.length = 0
    this.controlsEnd = 0
    if (this.isDelayed) this.runtime.delayed.delete(this)
    this.isDelayed = false
  }

  private delay(): void {
    if (this.isDelayed) return
    this.isDelayed = true
    this.runtime.delayed.add(this)
  }

  private checkIdle(): void {
    const { onIdle } = this
    if (onIdle === undefined || this.session.streamCount > 0) return
    this.onIdle = undefined
    onIdle()
  }

  private scheduleFlush(): void {
    if (this.flushing) return
    this.flushing = true
    this.runtime.turn.add(this)
  }

  private congest(): void {
    if (this.congested) return
    this.congested = true
    this.stuckBytes = this.transport.bufferedBytes
    this.session.setCongested(true)
  }

  private giveUp(): void {
    this.session.close(undefined, new YamuxError('peer-stalled'))
    this.transport.destroy()
  }
}
