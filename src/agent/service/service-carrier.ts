import type { Socket } from 'node:net'
import type { Fields } from '../../http/fields.ts'
import type { HttpViolation } from '../../http1/head/violation.ts'
import type { ServiceResponse } from './service-response.ts'

/** Takes one request to the service, and its response back, in one version of HTTP. */
export interface ServiceCarrier {
  /** Whether the service has to take bytes before more should come; `drained` follows. */
  readonly needsDrain: boolean
  /** Whether the service has sent anything on the connection, so that it accepted the handshake. */
  readonly isEstablished: boolean
  /** The next bytes of the request's body. */
  data(bytes: Uint8Array): void
  /** The request's body is complete. */
  end(trailers: Fields): void
  /** The tunnel has sent what it had of the response. */
  resume(): void
  /** The response is complete: the connection may serve other requests, if that is safe. */
  release(isRequestComplete: boolean): void
  /** Ends the request at the service at once; `resetCode` is that of an HTTP/2 client's reset. */
  cancel(resetCode?: number): void
}

/** The exchange that a carrier works for. */
export interface ServiceCarrierHandler {
  /** Receives the response. */
  readonly response: ServiceResponse
  /** Whether the request may reach the service twice: it is idempotent, and has no body. */
  readonly isReplayable: boolean
  /** The service has taken everything that it was sent. */
  drained(): void
  /** The service switched to the protocol that the client asked for. `rest` is its first bytes. */
  upgraded(service: Socket, rest: Uint8Array): void
  /** The response is invalid. */
  refusedResponse(violation: HttpViolation): void
  /**
   * Sends the request again, unless that was done before or a part of its body is gone.
   * `isUnprocessed`: the service has certainly not processed it.
   */
  resend(isUnprocessed: boolean): boolean
  /** No response will come, or no more of it. `resetCode` is for the client (`passedCode`). */
  lost(error: Error | undefined, resetCode?: number): void
}
