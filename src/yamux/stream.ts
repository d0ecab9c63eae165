import type { YamuxError } from './errors.ts'

/**
 * One stream of a session, as its user sees it. Each direction has its own end.
 *
 *     write write end ──▶  bytes, FIN
 *                          bytes, FIN  ──▶ handler.data handler.data handler.end
 *
 * All methods may be called in any callback. They have no effect after the stream is closed.
 */
export interface Stream {
  readonly id: number

  /** The address of the client that unconsumed bytes count for; at first ''. */
  client: string

  /** Sets the handler of received data. An accepted stream must get one at once. */
  attach(handler: StreamHandler): void

  /** Sends SYN now. Without this call, the first `write` or `end` sends it. */
  flushOpen(): void

  /**
   * Accepts all of `bytes` by reference, so they must not change later. False means that the peer's
   * window is exhausted or the transport is full: wait for `drain` before the next write.
   */
  write(bytes: Uint8Array): boolean

  /**
   * Like `write`, for a buffer that is reused as soon as this returns. Bytes that cannot be sent at
   * once are copied.
   */
  writeLent(bytes: Uint8Array): boolean

  /** Sends FIN after the last written byte. Data can still arrive. */
  end(): void

  /**
   * Ends both directions in order: written bytes are sent, then FIN. Received bytes are dropped,
   * and the handler is not called any more.
   */
  finish(): void

  /**
   * Ends both directions at once: unsent bytes are dropped, the peer gets RST, and the handler is
   * not called any more.
   * `reason` is a line for people, for peers that read reasons. `resetCode` is the code, below
   * 128, with which an HTTP/2 client or service reset the request.
   */
  reset(reason?: string, resetCode?: number): void

  /**
   * Like `reset`, and informs the peer that no service processed the stream, so that it may try
   * another upstream. Only peers of this project understand that; others see a reset.
   * `forbidden`: nothing has failed, and no other upstream is to be tried.
   */
  decline(reason?: string, kind?: 'declined' | 'forbidden'): void

  /**
   * Informs the opener that the service of the stream was reached. This is a window update without
   * credit, which the Go Piko ignores.
   */
  confirm(): void

  /** Reports that received bytes were processed, so that the peer may send as many again. */
  consumed(byteCount: number): void

  /** Whether the peer reads why a stream failed. */
  readonly peerReadsReasons?: boolean
  /** Whether the peer gets the `resetCode` of a reset. */
  readonly peerReadsResetCodes?: boolean
  /** Whether both directions ended, or the stream was reset. */
  readonly isClosed: boolean
  /** Whether the peer's FIN arrived. */
  readonly peerEnded: boolean
  /** The number of payload bytes received in total. */
  readonly receivedBytes: number
  /** The number of written bytes that were not sent yet. */
  readonly queuedBytes: number
}

/** Receives the events of a stream, synchronously and in order. Must not throw. */
export interface StreamHandler {
  /** The peer accepted a stream that this side opened. Called before all other events. */
  opened?(): void
  /** The peer reached the service of the stream; see `Stream.confirm`. Called at most once. */
  confirmed?(): void
  /**
   * Received bytes: a view into the transport's buffer, which does not change and may be kept. The
   * peer may send as many again only after `stream.consumed`.
   */
  data(bytes: Uint8Array): void
  /** The peer's FIN, after its last byte. */
  end(): void
  /** After `write` returned false: all bytes were sent, and more may be written. */
  drain(): void
  /**
   * The session has fallen silent, and the stream may stand still for minutes. A user that can do
   * without it resets it, and takes `error` for its end. Otherwise it goes on with the peer.
   */
  silent?(error: YamuxError): void
  /**
   * The stream ended abnormally. This is the last call. It does not follow a `reset` of this side.
   */
  reset(error: YamuxError): void
}
