import type { Socket } from 'node:net'
import type { RawHeaders } from '#core/http/headers.ts'
import type { HttpViolation } from '#core/http1/head/violation.ts'
import type { ServiceResponse } from './service-response.ts'

/** Sends one request to the service and relays the response, using a specific HTTP version. */
export interface ServiceCarrier {
  /** Backpressure: true if the caller should stop sending until `drained` is called. */
  readonly needsDrain: boolean
  /** True once the service has sent anything on the connection, proving the handshake succeeded. */
  readonly isEstablished: boolean
  /** Sends the next chunk of the request body. */
  data(bytes: Uint8Array): void
  /** Ends the request body. */
  end(trailers: RawHeaders): void
  /** Resumes reading the response. Called when the tunnel has drained. */
  resume(): void
  /** Called when the response is complete. Releases the connection for reuse, if that is safe. */
  release(isRequestComplete: boolean): void
  /** Aborts the request immediately. `resetCode` is the code from an HTTP/2 client's reset. */
  cancel(resetCode?: number): void
}

/**
 * Callbacks from a ServiceCarrier (the HTTP/1.1 or HTTP/2 client side) to the exchange that owns
 * it.
 */
export interface ServiceCarrierHandler {
  /** Receives the response. */
  readonly response: ServiceResponse
  /** True if the request is safe to send twice: it is idempotent and has no body. */
  readonly isReplayable: boolean
  /** Called when everything written to the service has been flushed. */
  drained(): void
  /**
   * Called when the service accepts a protocol upgrade. `rest` contains any bytes that followed the
   * 101 response.
   */
  upgraded(service: Socket, rest: Uint8Array): void
  /** Called when the response is invalid. */
  onInvalidResponse(violation: HttpViolation): void
  /**
   * Retries the request. Returns false if the request was already retried or its body is no longer
   * buffered. `isUnprocessed` means that the service has definitely not processed the request.
   */
  resend(isUnprocessed: boolean): boolean
  /** Called when the response is missing or truncated. `resetCode` is passed on to the client. */
  lost(error: Error | undefined, resetCode?: number): void
}
