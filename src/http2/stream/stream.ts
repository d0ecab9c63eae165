import type { Fields } from '../../http/fields.ts'
import type { Cause } from '../cause.ts'
import type { ResponseHead } from '../message.ts'

/**
 * One request and its response, as the owner of a connection sees it.
 *
 *     client:  open  write… end   ──▶  host.request  data… end
 *              head  data…  end   ◀──  respond  write… end       :server
 *
 * All methods may be called in any callback, and may cause callbacks before they return. Once the
 * stream is closed, only `consumed`, `finish` and `reset` have an effect.
 */
export interface Stream {
  readonly id: number
  /** The client that unconsumed bytes count for; at first ''. */
  client: string
  readonly isClosed: boolean
  /** The reason for its end, if that was abnormal. */
  readonly cause: Cause | undefined
  /** The number of written bytes that were not sent yet. */
  readonly queuedBytes: number

  /** Sets the handler. A server does so in `host.request`, unless it finishes or resets at once. */
  attach(handler: StreamHandler): void

  /** Sends the head of a server's response: any number of 1xx, then the final one. */
  respond(head: ResponseHead, isLast: boolean): void

  /**
   * Accepts all of `bytes` by reference, so they must not change later. False means that some wait
   * for a window or the transport: wait for `drain` before the next write.
   */
  write(bytes: Uint8Array): boolean

  /**
   * Ends this direction after the last written byte, with trailers if there are any. `last` saves
   * a frame against a `write` of its own.
   */
  end(trailers?: Readonly<Fields>, last?: Uint8Array): void

  /**
   * Drops the rest of the peer's message. Once this direction has ended, a peer that still sends is
   * told to stop, without an error (RFC 9113 §8.1). The handler gets only `drain` and `closed`.
   */
  finish(): void

  /** Ends both directions at once, with this `ErrorCode`. The handler is not called any more. */
  reset(code: number): void

  /**
   * Reports that received bytes were processed, so that the peer may send as many again. Bytes
   * count against the limits until this call, `finish`, `reset` or an abnormal end. Do not wait for
   * more bytes first: many small pieces hold back the next ones until they are consumed.
   */
  consumed(byteCount: number): void
}

/** Receives the events of a stream, synchronously and in order. Must not throw. */
export interface StreamHandler {
  /** For a client: a head of the response, 1xx or final. Without a body, `end` follows at once. */
  head?(head: ResponseHead, hasBody: boolean): void
  /** Bytes of the body, which do not change and may be kept. */
  data(bytes: Uint8Array): void
  /** The peer's message is whole, and as long as it announced. */
  end(trailers: Readonly<Fields>): void
  /** After `write` returned false, and before `end` was called: all bytes were sent. */
  drain(): void
  /**
   * The last call. Without a cause, both messages were whole or the stream was finished. A cause
   * after `end` leaves the peer's message valid: servers stop an upload that way (§8.1).
   */
  closed(cause: Cause | undefined): void
}
