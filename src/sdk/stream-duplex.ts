import { Duplex } from 'node:stream'
import type { YamuxError } from '../yamux/errors.ts'
import type { Stream } from '../yamux/session.ts'
import { PikoError } from './connect/piko-error.ts'
import { callProgram } from './program-call.ts'

type WriteCallback = (error?: Error | null) => void

export interface StreamDuplexOptions {
  /** Whether this side stays open when the other side has ended. Default: false. */
  readonly allowHalfOpen?: boolean | undefined
}

/**
 * A stream of a tunnel as a Node stream, which clients and servers accept in place of a socket.
 *
 *     stream data ──▶ push          credit returns when `read` or 'data' took the bytes
 *     stream end  ──▶ 'end'
 *     stream lost ──▶ 'error' (a PikoError), 'close'; if the peer has ended both directions, only
 *                     when the program writes again
 *     write       ──▶ stream.write  false: the callback waits for drain
 *     end         ──▶ stream.end    FIN, after the last byte
 *     destroy     ──▶ stream.reset  unless both sides had ended
 *
 * The stream's window bounds the bytes that were received and not read. An exception in a handler
 * of 'data' or 'drain' ends this connection only, and surfaces as uncaught.
 */
export class StreamDuplex extends Duplex {
  private readonly stream: Stream
  /** Bytes received whose credit has not been returned. */
  private owedBytes = 0
  private written: WriteCallback | undefined
  /** The error of further writes, after the peer has ended both directions. */
  private refusal: PikoError | undefined
  private idleMs = 0
  private idleTimer: NodeJS.Timeout | undefined

  /** @internal */
  constructor(stream: Stream, { allowHalfOpen = false }: StreamDuplexOptions = {}) {
    super({ allowHalfOpen })
    this.stream = stream
    stream.attach({
      data: (bytes) => this.received(bytes),
      end: () => this.peerEnded(),
      drain: () => this.drained(),
      reset: (error) => this.lost(error),
    })
  }

  override read(size?: number): unknown {
    const chunk: unknown = super.read(size)
    this.returnCredit()
    return chunk
  }

  /** Does nothing: bytes arrive as far as credit permits. */
  override _read(): void {}

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: WriteCallback): void {
    this.touch()
    if (this.refusal !== undefined) callback(this.refusal)
    else if (this.stream.write(chunk)) callback()
    else this.written = callback
  }

  override _writev(chunks: readonly { chunk: Buffer }[], callback: WriteCallback): void {
    this.touch()
    if (this.refusal !== undefined) return callback(this.refusal)
    let hasRoom = true
    for (const { chunk } of chunks) hasRoom = this.stream.write(chunk)
    if (hasRoom) callback()
    else this.written = callback
  }

  override _final(callback: WriteCallback): void {
    this.stream.end()
    callback()
  }

  override _destroy(error: Error | null, callback: WriteCallback): void {
    clearTimeout(this.idleTimer)
    // When both directions have ended, the session sends the queued bytes.
    if (error !== null || !this.writableFinished || !this.readableEnded) this.stream.reset()
    callback(error)
  }

  // Methods of sockets, for code that expects one.

  /** Emits 'timeout' after `timeoutMs` without bytes in either direction; 0 turns it off. */
  setTimeout(timeoutMs: number, callback?: () => void): this {
    this.idleMs = timeoutMs
    clearTimeout(this.idleTimer)
    this.idleTimer =
      timeoutMs > 0 ? setTimeout(() => this.emit('timeout'), timeoutMs).unref() : undefined
    if (callback !== undefined && timeoutMs > 0) this.once('timeout', callback)
    return this
  }

  /** Does nothing: a tunnel never delays bytes, and it has keep-alives of its own. */
  setNoDelay(): this {
    return this
  }

  setKeepAlive(): this {
    return this
  }

  /** Does nothing: the tunnel keeps the process alive, not its streams. */
  ref(): this {
    return this
  }

  unref(): this {
    return this
  }

  protected received(bytes: Uint8Array): void {
    this.touch()
    this.owedBytes += bytes.length
    if (!callProgram(() => this.push(bytes))) this.destroy()
    this.returnCredit()
  }

  /** Emits 'end' even if the program never reads, as a socket does: else it would never close. */
  private peerEnded(): void {
    this.push(null)
    this.read(0)
  }

  /** Returns the credit of the bytes that the reader has taken from the buffer. */
  private returnCredit(): void {
    const readBytes = this.owedBytes - this.readableLength
    if (readBytes <= 0) return
    this.owedBytes -= readBytes
    this.stream.consumed(readBytes)
  }

  private lost(error: YamuxError): void {
    if (error.code !== 'ended') return void this.destroy(brokenOff(error))
    this.refusal = brokenOff(error)
    this.drained()
  }

  private drained(): void {
    const { written } = this
    this.written = undefined
    this.touch()
    if (written !== undefined && !callProgram(written)) this.destroy()
  }

  private touch(): void {
    if (this.idleMs > 0) this.idleTimer?.refresh()
  }
}

function brokenOff(cause: YamuxError): PikoError {
  const isLost = cause.code === 'session-lost'
  return new PikoError(isLost ? 'connection-lost' : 'reset', undefined, { cause })
}
