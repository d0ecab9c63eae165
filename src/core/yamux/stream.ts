import type { YamuxError } from './errors.ts'

/**
 * One stream of a session, as seen by its consumer. Each direction closes independently.
 *
 *     write write end ──▶  bytes, FIN
 *                          bytes, FIN  ──▶ handler.data handler.data handler.end
 *
 * Any method may be called from any callback. Methods have no effect once the stream is closed.
 */
export interface Stream {
  readonly id: number

  /** The client IP that unconsumed bytes are charged to. Initially ''. */
  client: string

  /**
   * Set by the consumer if the stream carries a connection or a response of unknown length. A
   * shutdown does not wait for such a stream once it is idle.
   */
  isOpenEnded?: boolean

  /** Set for a tunnel's HTTP request. ABANDONED_REQUESTS_MAX applies until its response starts. */
  isRequest?: boolean

  /**
   * Whether the stream is a path of a resumable connection (src/core/resume). If this is set before
   * the first write, the peer's stream has it too.
   */
  isResumePath?: boolean

  /**
   * Whether the stream starts with a caller header (io/mux/caller-header.ts). If this is set before
   * the first write, the peer's stream has it too.
   */
  hasCallerHeader?: boolean

  /** The name in the caller header, once the consumer has read it. */
  verifiedCaller?: string | undefined

  /** Passes bytes that the previous handler received, but did not consume, to the current one. */
  redeliver?(bytes: Uint8Array): void

  /**
   * Set while accepting a stream, to withhold its ACK until `acknowledge`. That slows the peer
   * down. The handler must implement `onEarlyEnd`.
   */
  isAckDeferred?: boolean
  acknowledge?(): void

  /** Set if the stream is waiting for an overloaded peer to accept it. */
  readonly overdue?: 'unsent' | 'unacknowledged' | 'relayed' | undefined
  /** Set by the consumer of a relay stream while it waits for an overloaded agent of the peer. */
  isAgentBusy?: boolean

  /** On a path, calls the peer's `onUnresponsive` to report that an earlier hop is silent. */
  reportUnresponsive?(): void

  /**
   * Whether unsent bytes are charged to the memory budget, which is the default. Clear it if they
   * are charged elsewhere, or belong to an application.
   */
  isQueueCharged?: boolean

  /** Whether written bytes are still needed after they were sent, to replay them. */
  readonly retainsWrites?: boolean

  /** Sets the handler for received data. An accepted stream must get one immediately. */
  attach(handler: StreamHandler): void

  /** Sends SYN now. Without this call, the first `write` or `end` sends it. */
  flushOpen(): void

  /**
   * Accepts all of `bytes` by reference, so do not modify them afterwards. Returns false if the
   * peer's window is exhausted or the transport is full. In that case, wait for `drain` before
   * writing again.
   */
  write(bytes: Uint8Array): boolean

  /**
   * Like `write`, for a buffer that the caller reuses as soon as this returns. Bytes that cannot be
   * sent immediately are copied.
   */
  writeBorrowed(bytes: Uint8Array): boolean

  /** Half-closes the stream: sends FIN after the last written byte. Data can still arrive. */
  end(): void

  /**
   * Closes both directions gracefully: sends the written bytes, then FIN. Received bytes are
   * dropped, and the handler is no longer called.
   */
  finish(): void

  /**
   * Aborts both directions: drops unsent bytes and sends RST. The handler is no longer called.
   * `reason` is a human-readable string, sent to peers that support it. `resetCode` is the HTTP/2
   * error code, below 128, with which a client or service reset the request.
   */
  reset(reason?: string, resetCode?: number): void

  /**
   * Like `reset`, but sends the written bytes first, and tells the peer to deliver them too. Use it
   * only when a client or service has aborted its own connection. The bytes that remain after
   * RESET_DELIVERY_TIMEOUT_MS, or at a call of `reset`, are dropped. So is a stream whose SYN is
   * unsent or overdue, which would only add to an overload.
   */
  resetAfterData(reason?: string, resetCode?: number): void

  /**
   * Like `reset`, but tells the peer that no service processed the stream, so it may try another
   * upstream. Other yamux implementations see a plain reset. With
   * `forbidden`, the stream was denied rather than failed, and must not be retried.
   */
  decline(reason?: string, kind?: 'declined' | 'forbidden'): void

  /**
   * Tells the side that opened the stream that the service was reached. This is a zero-credit
   * window update, which the Go Piko ignores.
   */
  confirm(): void

  /** Reports that received bytes were processed, which returns flow-control credit to the peer. */
  consumed(byteCount: number): void

  /** Whether the peer supports the `reason` of a reset. */
  readonly peerSupportsResetText?: boolean
  /** Whether the peer supports the `resetCode` of a reset. */
  readonly peerSupportsResetCodes?: boolean
  /** Whether both directions ended, or the stream was reset. */
  readonly isClosed: boolean
  /** Whether the peer's FIN arrived. */
  readonly peerEnded: boolean
  /** The number of payload bytes received in total. */
  readonly receivedBytes: number
  /** The number of written bytes that were not sent yet. */
  readonly queuedBytes: number
  /** Whether bytes in either direction are waiting for a slow reader. */
  readonly hasBackpressure?: boolean
}

/** Receives the events of a stream, synchronously and in order. Must not throw. */
export interface StreamHandler {
  /** Called when the peer accepts a locally opened stream, before any other event. */
  opened?(): void
  /** Called at most once, when the peer has reached the service. See `Stream.confirm`. */
  confirmed?(): void
  /**
   * Delivers received bytes as a view into the transport's buffer, which is never modified and may
   * be kept. The peer gets credit for them only after `stream.consumed`.
   */
  data(bytes: Uint8Array): void
  /** Called before `end` if the ACK is still deferred. Must acknowledge or reset the stream. */
  onEarlyEnd?(): void
  /** Called when the peer's FIN arrives, after its last byte. */
  end(): void
  /** Called after `write` returned false, once all bytes are sent and more may be written. */
  drain(): void
  /** Called when the peer returns flow-control credit, because it has consumed sent bytes. */
  onCredit?(): void
  /**
   * Called when the peer stops responding, so the stream may stall for minutes. A consumer that
   * cannot wait should reset the stream and treat `error` as the cause. Otherwise the stream
   * resumes when the peer does.
   */
  onUnresponsive?(error: YamuxError): void
  /** The final callback for a stream that ended abnormally. Not called after a local `reset`. */
  reset(error: YamuxError): void
}
