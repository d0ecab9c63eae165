import type { HeldBudget, Holder, HolderSet } from '../../std/held-budget.ts'
import type { YamuxError } from '../../yamux/errors.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'

/** The longest body and the longest response of a call, as JSON. */
export const CALL_BYTES_MAX = 4 * 1024 * 1024

/** The content of a stream: a JSON value, or the reason why there is none. */
export type CallMessage =
  | { readonly kind: 'value'; readonly value: unknown }
  | { readonly kind: 'invalid' | 'lost' | 'timeout'; readonly reason: string }

/** Reads a stream to its end as one JSON value, and calls `done` exactly once. */
export class CallMessageReader implements StreamHandler, Holder, HolderSet {
  private readonly budget: HeldBudget
  private readonly done: (message: CallMessage) => void
  /** Set before the first byte arrives. */
  stream: Stream | undefined
  readonly client = ''
  heldBytes = 0
  movedMs = 0
  private chunks: Uint8Array[] = []
  private isOver = false

  /** `budget` counts the bytes that wait for the end of the message. */
  constructor(budget: HeldBudget, done: (message: CallMessage) => void) {
    this.budget = budget
    this.done = done
  }

  data(bytes: Uint8Array): void {
    this.stream?.consumed(bytes.length)
    if (this.isOver) return
    this.heldBytes += bytes.length
    this.movedMs = performance.now()
    this.chunks.push(bytes)
    this.budget.join?.(this)
    this.budget.hold(bytes.length, this.movedMs)
    if (this.heldBytes > CALL_BYTES_MAX) {
      this.finish({ kind: 'invalid', reason: `more than ${CALL_BYTES_MAX} bytes` })
    }
  }

  holders(): readonly Holder[] {
    return [this]
  }

  evict(): void {
    this.finish({ kind: 'invalid', reason: 'unread bytes exceed limits.max_buffered_bytes' })
  }

  end(): void {
    if (!this.isOver) this.finish(parse(Buffer.concat(this.chunks)))
  }

  drain(): void {
    // The whole message was written at once.
  }

  /** No caller waits for the end of an outage. */
  silent(error: YamuxError): void {
    this.reset(error)
    this.stream?.reset()
  }

  reset(error: YamuxError): void {
    this.finish({ kind: 'lost', reason: error.message })
  }

  /** The time is over. The other end learns that nothing reads the stream any more. */
  expire(): void {
    this.finish({ kind: 'timeout', reason: 'no response in time' })
    this.stream?.reset()
  }

  private finish(message: CallMessage): void {
    if (this.isOver) return
    this.isOver = true
    this.budget.leave?.(this)
    this.budget.hold(-this.heldBytes, this.movedMs)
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
