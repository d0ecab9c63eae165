import { ResumableStream } from '#core/resume/resumable-stream.ts'
import type { Stream } from '#core/yamux/stream.ts'
import { errorCode } from '#std/errors.ts'
import { PikoError } from './connect/piko-error.ts'
import { StreamDuplex } from './stream-duplex.ts'

/**
 * A connection to an endpoint. It is a `Duplex` with the `net.Socket` methods that client libraries
 * commonly call.
 */
export class DialledConnection extends StreamDuplex {
  /** Whether a library has called `connect`, and so takes this connection for a `net.Socket`. */
  private isUsedAsSocket = false

  /** @internal */
  constructor(stream: Stream, allowHalfOpen: boolean | undefined) {
    super(stream, { allowHalfOpen })
  }

  /** Delays 'close' until the agent has acknowledged all data, so the process may then exit. */
  override _destroy(error: Error | null, callback: (error?: Error | null) => void): void {
    const { stream } = this
    super._destroy(error, () => {
      if (error !== null || !(stream instanceof ResumableStream) || stream.isComplete)
        callback(this.toReportedError(error))
      else
        stream.onClosed = (cause) =>
          callback(
            errorCode(cause) === 'not-resumed'
              ? new PikoError('connection-lost', undefined, { cause })
              : null,
          )
    })
  }

  /**
   * Emits 'connect', for compatibility with database clients that wait for this event. Does nothing
   * else, because the connection is already open.
   */
  connect(): this {
    this.isUsedAsSocket = true
    process.nextTick(() => this.emit('connect'))
    return this
  }

  /** @internal An HTTP client calls this once it needs nothing more from the connection. */
  destroySoon(): void {
    if (this.writable) this.end()
    this.resume()
  }

  /**
   * Gives a reset that follows `end` a socket's error code. Servers often reset a connection that
   * is closing, and database clients such as `pg` ignore that only if the code is ECONNRESET.
   */
  private toReportedError(error: Error | null): Error | null {
    if (!this.isUsedAsSocket || !this.writableEnded || errorCode(error) !== 'reset') return error
    return Object.assign(new Error(error?.message, { cause: error }), { code: 'ECONNRESET' })
  }
}
