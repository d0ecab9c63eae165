import type { ReceiveBudget, BufferHolder, BufferHolderSet } from '#std/receive-budget.ts'
import type { YamuxError } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'

/** The maximum size of an RPC request or response, serialized as JSON. */
export const CALL_BYTES_MAX = 4 * 1024 * 1024

/** The result of reading an RPC stream: a JSON value, or the reason why it could not be read. */
export type CallMessage =
  | { readonly kind: 'value'; readonly value: unknown }
  | { readonly kind: 'invalid' | 'lost' | 'timeout'; readonly reason: string }

/** Reads a stream to its end and parses it as one JSON value. Calls `done` exactly once. */
export class CallMessageReader implements StreamHandler, BufferHolder, BufferHolderSet {
  private readonly budget: ReceiveBudget
  private readonly done: (message: CallMessage) => void
  /** The stream being read. The caller must set this before the first byte arrives. */
  stream: Stream | undefined
  readonly client = ''
  bufferedBytes = 0
  lastProgressAtMs = 0
  private chunks: Uint8Array[] = []
  private isFinished = false

  /** The bytes buffered until the message is complete are charged to `budget`. */
  constructor(budget: ReceiveBudget, done: (message: CallMessage) => void) {
    this.budget = budget
    this.done = done
  }

  data(bytes: Uint8Array): void {
    this.stream?.consumed(bytes.length)
    if (this.isFinished) return
    this.bufferedBytes += bytes.length
    this.lastProgressAtMs = performance.now()
    this.chunks.push(bytes)
    this.budget.register?.(this)
    this.budget.adjustBufferedBytes(bytes.length, this.lastProgressAtMs)
    if (this.bufferedBytes > CALL_BYTES_MAX) {
      this.finish({ kind: 'invalid', reason: `more than ${CALL_BYTES_MAX} bytes` })
    }
  }

  holders(): readonly BufferHolder[] {
    return [this]
  }

  evict(): void {
    this.finish({ kind: 'invalid', reason: 'unread bytes exceed limits.max_buffered_bytes' })
  }

  end(): void {
    if (!this.isFinished) this.finish(parse(Buffer.concat(this.chunks)))
  }

  drain(): void {
    // Nothing to resume, because the whole message is written at once.
  }

  /**
   * Fails the RPC as soon as the relay session becomes unresponsive, instead of waiting for it to
   * recover.
   */
  onUnresponsive(error: YamuxError): void {
    this.reset(error)
    this.stream?.reset()
  }

  reset(error: YamuxError): void {
    this.finish({ kind: 'lost', reason: error.message })
  }

  /** Fails the RPC with a timeout and resets the stream, which cancels the RPC on the peer. */
  expire(): void {
    this.finish({ kind: 'timeout', reason: 'no response in time' })
    this.stream?.reset()
  }

  private finish(message: CallMessage): void {
    if (this.isFinished) return
    this.isFinished = true
    this.budget.unregister?.(this)
    this.budget.adjustBufferedBytes(-this.bufferedBytes, this.lastProgressAtMs)
    this.chunks = []
    this.done(message)
  }
}

function parse(json: Buffer): CallMessage {
  try {
    return { kind: 'value', value: JSON.parse(json.toString('utf8')) as unknown }
  } catch {
    return { kind: 'invalid', reason: 'not JSON' }
  }
}
