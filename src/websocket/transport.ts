import type { Socket } from 'node:net'
import type { TransportHandler } from '../mux/transport.ts'
import { inTurns, type TurnShare } from '../net/loop/turn-share.ts'
import { peerAddress } from '../net/socket/peer-address.ts'
import { WindowCounter } from '../std/window-counter.ts'
import { type FloodKind, FloodGuard } from '../yamux/flood-guard.ts'
import { closePayload } from './close.ts'
import { WebSocketDecoder, type WebSocketHandler } from './decoder.ts'
import { CloseCode, closeError, floodError, type WebSocketError } from './error.ts'
import { controlFrame, frameMessage, Opcode, type WebSocketRole } from './frame.ts'
import { MaskKeys } from './mask.ts'
import type { MessageTransport } from './message-transport.ts'
import { SilencePings } from './silence-pings.ts'

/** The maximum size of a message. Go peers send at most 256 KiB + 12 bytes. */
export const MESSAGE_BYTES_MAX = 1024 * 1024

/** The maximum number of pings that wait for a pong. The oldest are dropped (RFC 6455 §5.5.3). */
const PONGS_MAX = 16

/** The time without progress after which a closing connection is dropped. */
export const LINGER_MS = 2_000

/**
 * The same after the last byte of a TCP connection. The peer reads its Close only after all bytes
 * before it, as slowly as its own reader takes them. A socket that is dropped before that would
 * answer the peer's next ping with RST, which destroys the bytes that the system still holds.
 */
export const DELIVERY_MS = 300_000

export interface PeerLimits {
  readonly messageBytesMax?: number
  /** The peer's share of the event loop. Only a server has other peers to mind. */
  readonly share?: TurnShare
}

/**
 * The transport of a tunnel over a WebSocket. It writes directly to the socket: only headers and
 * masks are added to the frames of the session.
 *
 *              close(): Close sent              peer's Close or FIN
 *     ┌──────┐ ───────────────────▶ ┌─────────┐ ───────────────────▶ ┌────────┐  socket
 *     │ open │                      │ closing │                      │ ending │ ────────▶ closed
 *     └──────┘ ───────────────────────────────────────────────────▶  └────────┘ closed
 *        │        peer's Close, violation (both answered with a Close), FIN
 *        └── destroy(), RST, a closing peer that lingers, a flood: closed at once
 *
 * Frames without content are counted here, for both roles and in all states, because the session
 * does not see them.
 *
 * In `ending`, FIN is in flight and nothing more is delivered. So the handler is called at its
 * beginning, and later events of the socket are ignored.
 */
export class WebSocketTransport implements MessageTransport, WebSocketHandler {
  readonly overwrites: boolean
  private readonly socket: Socket
  private readonly decoder: WebSocketDecoder
  private readonly share: TurnShare | undefined
  private readonly masks: MaskKeys | undefined
  /** Undefined after it was called with the end. */
  private handler: TransportHandler | undefined
  private state: 'open' | 'closing' | 'ending' = 'open'
  private failure: Error | undefined
  /** Whether the socket has bytes that the operating system did not accept at once. */
  private backlogged = false
  private readonly pongs: Uint8Array[] = []
  /** Created for the first such frame, because most connections have none. */
  private cheapFrames: CheapFrames | undefined
  /** Only for a TCP connection: a tunnel's session has pings of its own. */
  private silence: SilencePings | undefined
  private lingering: NodeJS.Timeout | undefined
  private lingeringBytes = 0
  /** Whether the Close follows bytes that the peer has yet to read. */
  private isDelivering = false

  /** `head` are the bytes after the handshake. The socket delivers nothing before `start`. */
  constructor(
    socket: Socket,
    head: Uint8Array,
    role: WebSocketRole,
    { messageBytesMax = MESSAGE_BYTES_MAX, share }: PeerLimits = {},
  ) {
    this.share = share
    this.socket = socket
    this.overwrites = role === 'client'
    this.masks = role === 'client' ? new MaskKeys() : undefined
    this.decoder = new WebSocketDecoder(role, messageBytesMax, this)
    socket.setTimeout(0)
    socket.setNoDelay(true)
    if (head.length > 0) socket.unshift(head)
    socket.on('error', this.onError)
    socket.once('close', this.onClose)
  }

  get bufferedBytes(): number {
    return this.socket.writableLength
  }

  /** The address of the other end of the connection. */
  get peerAddress(): string {
    return peerAddress(this.socket)
  }

  /** Whether the connection keeps the process alive; at first it does. */
  keepAlive(keepsAlive: boolean): void {
    this.socket[keepsAlive ? 'ref' : 'unref']()
  }

  start(handler: TransportHandler): void {
    this.handler = handler
    const { socket, share, onData } = this
    socket.on('data', share === undefined ? onData : inTurns(socket, share, onData))
    this.socket.once('end', this.onEnd)
    // A socket that closed after the handshake emits no further event.
    if (this.socket.closed) process.nextTick(this.onClose)
  }

  send(pieces: readonly Uint8Array[], byteLength: number): void {
    if (this.state !== 'open') return
    this.flushPongs()
    this.write(frameMessage(pieces, byteLength, this.masks?.next()))
  }

  pingWhenSilent(): void {
    if (this.socket.closed) return
    this.silence ??= new SilencePings(() => {
      if (this.state !== 'open' || this.backlogged) return
      this.write([controlFrame(Opcode.ping, new Uint8Array(0), this.masks?.next())])
    })
  }

  pause(): void {
    this.socket.pause()
  }

  resume(): void {
    this.socket.resume()
  }

  close(closeCode: number = CloseCode.normal): void {
    if (this.state !== 'open') return
    this.state = 'closing'
    this.writeClose(closeCode)
    this.linger()
    // Reads on until the peer's Close.
    this.socket.resume()
  }

  closeAfterDelivery(): void {
    this.isDelivering ||= this.state === 'open'
    this.close()
  }

  destroy(): void {
    this.socket.destroy()
  }

  // WebSocketHandler: called by the decoder.

  payload(bytes: Uint8Array): void {
    if (this.state === 'open') this.handler?.bytes(bytes)
  }

  emptyMessage(): void {
    if (!this.takes('idleShortRead', 'empty messages')) return
    if (this.state === 'open') this.handler?.emptyMessage?.()
  }

  /** Some peers end each message with an empty frame, as often as their clients make them send. */
  emptyFragment(isLast: boolean): void {
    if (!isLast) this.takes('idleShortRead', 'empty frames')
  }

  ping(payload: Uint8Array): void {
    if (!this.takes('ping', 'pings and pongs')) return
    if (this.pongs.push(payload) > PONGS_MAX) this.pongs.shift()
  }

  pong(): void {
    this.silence?.answered()
    this.takes('ping', 'pings and pongs')
  }

  closed(closeCode: number, reason: string): void {
    if (this.state === 'open') this.writeClose(closeCode)
    this.end(closeError(closeCode, reason))
  }

  violated(error: WebSocketError): void {
    if (this.state === 'open') this.writeClose(error.closeCode)
    this.end(error)
  }

  // Events of the socket.

  private readonly onData = (chunk: Buffer): void => {
    this.decoder.push(chunk)
    // With unsent bytes, pongs wait for the next message or until the bytes are sent.
    if (this.pongs.length > 0 && this.socket.writableLength === 0) this.flushPongs()
  }

  /** FIN. Without a Close before it, the peer or a proxy has failed. */
  private readonly onEnd = (): void => {
    this.end(this.state === 'open' ? closeError(CloseCode.abnormal, '') : undefined)
  }

  private readonly onWritten = (error?: Error | null): void => {
    if (!this.backlogged || error || this.socket.writableLength > 0) return
    this.backlogged = false
    if (this.pongs.length > 0) this.flushPongs()
    this.handler?.drained()
  }

  private readonly onError = (error: Error): void => {
    this.failure = error
  }

  private readonly onClose = (): void => {
    clearTimeout(this.lingering)
    this.silence?.stop()
    this.state = 'ending'
    this.decoder.stop()
    this.report(this.failure)
  }

  /**
   * Counts a frame without content. Returns false if it exceeded the limit and ended the
   * connection.
   */
  private takes(kind: FloodKind, frames: string): boolean {
    this.cheapFrames ??= new CheapFrames()
    if (this.cheapFrames.admits(kind)) return true
    this.state = 'ending'
    this.decoder.stop()
    this.report(floodError(frames))
    // A Close would wait for a peer that continues to send.
    this.socket.destroy()
    return false
  }

  /** Closes the socket, which may take a while. */
  private end(cause: Error | undefined): void {
    if (this.state === 'ending') return
    this.state = 'ending'
    this.decoder.stop()
    this.socket.end()
    this.linger()
    this.report(cause)
  }

  private report(cause: Error | undefined): void {
    const { handler } = this
    this.handler = undefined
    handler?.transportClosed(cause)
  }

  /** Drops the socket when the peer neither reads nor closes. */
  private linger(): void {
    clearTimeout(this.lingering)
    this.lingeringBytes = this.socket.writableLength
    const isDelivering = this.isDelivering && this.state === 'closing'
    const drop = (): void => {
      if (this.socket.writableLength < this.lingeringBytes) return this.linger()
      if (isDelivering) this.failure ??= new Error('the peer did not take the last bytes')
      this.socket.destroy()
    }
    this.lingering = setTimeout(drop, isDelivering ? DELIVERY_MS : LINGER_MS)
  }

  private flushPongs(): void {
    if (this.pongs.length === 0) return
    const pongs = this.pongs.splice(0)
    if (this.state !== 'open') return
    this.write(pongs.map((payload) => controlFrame(Opcode.pong, payload, this.masks?.next())))
  }

  private writeClose(closeCode: number): void {
    const payload = closePayload(closeCode)
    this.write([controlFrame(Opcode.close, payload, this.masks?.next())])
  }

  /** Passes the pieces to the operating system in one call. */
  private write(pieces: readonly Uint8Array[]): void {
    const { socket } = this
    const last = pieces.length - 1
    this.silence?.sent()
    if (last > 0) socket.cork()
    for (let i = 0; i < last; i++) socket.write(pieces[i] as Uint8Array)
    socket.write(pieces[last] as Uint8Array, this.onWritten)
    if (last > 0) socket.uncork()
    if (socket.writableLength > 0) this.backlogged = true
  }
}

/**
 * Counts frames of a WebSocket that cost their sender almost nothing, per second. The clock is read
 * only when a limit is reached, not for every frame.
 */
export class CheapFrames {
  private readonly guard = new FloodGuard()
  private readonly now: () => number
  /** How often a limit was reached; the first time in a window renews the limits. */
  private readonly reached = new WindowCounter()

  /** `now` is a monotonic clock in milliseconds. */
  constructor(now: () => number = () => performance.now()) {
    this.now = now
    this.reached.add(now())
  }

  /** Counts one frame. Returns false if it exceeds the limit. */
  admits(kind: FloodKind): boolean {
    if (this.guard.admits(kind)) return true
    if (this.reached.add(this.now()) > 1) return false
    this.guard.tick()
    return this.guard.admits(kind)
  }
}
