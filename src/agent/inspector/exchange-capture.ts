import { headerValue } from '#core/http/headers.ts'
import { BodyDecoder, type BodyDecoderOptions } from '#core/http1/body/body-decoder.ts'
import { encodeLatin1 } from '#io/net/http/latin1.ts'
import type { Stream } from '#core/yamux/session.ts'
import type { ServiceRequest } from '../service/service-request.ts'
import type { ResponseOutput, ServiceResponse } from '../service/service-response.ts'
import { BODY_BYTES_MAX, type BodyBudget } from './body-budget.ts'
import { BodyCopy } from './body-copy.ts'

/** How long a response may be held back while the request body arrives. */
const HOLD_MS = 5_000

const CONTINUE = encodeLatin1('HTTP/1.1 100 Continue\r\n\r\n')

type ResponseProgress = Pick<ServiceResponse, 'status' | 'hasSent100Continue'>

export interface ExchangeCaptureOptions {
  /** Whether the node may have another upstream to try if this agent declines the request. */
  readonly mayFailOver: boolean
  /** Limits the request body. Without it, BODY_BYTES_MAX applies. */
  readonly budget?: BodyBudget
  readonly inFlightBudget?: BodyBudget
  /** Called when a request has been accepted for forwarding. */
  readonly onRequest: (request: ServiceRequest, response: ServiceResponse) => void
}

/**
 * Copies the bodies of one exchange for the inspector.
 *
 * The node stops forwarding a request body once the response is complete, and many clients stop
 * sending at an error status. The exchange therefore writes through this class, which holds an
 * error or fixed-length response, or the end of any other, until the body is complete, the body
 * exceeds what the inspector keeps, or HOLD_MS has passed. The request itself is never delayed.
 */
export class ExchangeCapture implements ResponseOutput {
  readonly requestBody: BodyCopy
  readonly responseBody: BodyCopy
  private readonly stream: Stream
  private readonly options: ExchangeCaptureOptions
  /** Separate from the exchange's decoder, which runs only while the service is connected. */
  private decoder: BodyDecoder | undefined
  /** Set while the rest of the request body is worth waiting for. */
  private response: ResponseProgress | undefined
  private expectsContinue = false
  private isChunked = false
  private readonly heldOperations: (() => void)[] = []
  /** A response larger than BODY_BYTES_MAX is not held, so that backpressure applies. */
  private writtenBytes = 0
  private timer: NodeJS.Timeout | undefined

  constructor(stream: Stream, options: ExchangeCaptureOptions) {
    this.stream = stream
    this.options = options
    this.requestBody = new BodyCopy(options.budget, options.inFlightBudget)
    this.responseBody = new BodyCopy(undefined, options.inFlightBudget)
  }

  /** Whether the rest of the request body is still wanted, even if the exchange has finished. */
  get isAwaitingBody(): boolean {
    return this.response !== undefined
  }

  begin(request: ServiceRequest, response: ServiceResponse, options: BodyDecoderOptions): void {
    this.decoder = new BodyDecoder(request.framing, this.requestBody, options)
    this.expectsContinue = headerValue(request.head.headers, 'expect') !== undefined
    this.isChunked = request.framing.kind === 'chunked'
    if (mayBeKeptWhole(request, this.requestBody.bytesMax)) this.response = response
    this.options.onRequest(request, response)
  }

  /** Takes the stream's bytes after the request head, even once the exchange has finished. */
  push(bytes: Uint8Array): void {
    const { decoder } = this
    if (decoder === undefined) return
    if (bytes.length > 0) this.expectsContinue = false
    decoder.push(bytes)
    if (decoder.done || decoder.violation !== undefined) this.decoder = undefined
    if (this.decoder === undefined || this.requestBody.isTruncated) this.release()
  }

  /** Stops waiting for the request body, and sends everything that was held. */
  release(): void {
    clearTimeout(this.timer)
    this.response = undefined
    this.flush()
  }

  /** Runs `operation` after everything that is being held. */
  enqueue(operation: () => void): void {
    if (this.heldOperations.length === 0) operation()
    else this.heldOperations.push(operation)
  }

  // Output to the stream.

  write(bytes: Uint8Array): boolean {
    this.writtenBytes += bytes.length
    if (this.writtenBytes > BODY_BYTES_MAX) this.release()
    const status = this.response?.status ?? 0
    if (status === 0) return this.stream.write(bytes)
    if (status >= 300 || this.stream.isOpenEnded !== true) this.startHolding()
    else if (this.heldOperations.length === 0) {
      // These bytes may complete the response, in which case `end` follows synchronously.
      queueMicrotask(() => {
        if (this.timer !== undefined) return
        this.expectsContinue = false
        this.flush()
      })
    }
    this.hold(() => this.stream.write(bytes))
    return true
  }

  writeBorrowed(bytes: Uint8Array): boolean {
    if (this.response === undefined) return this.stream.writeBorrowed(bytes)
    return this.write(Buffer.from(bytes))
  }

  end(): void {
    this.close(() => this.stream.end())
  }

  decline(reason?: string): void {
    // The node cannot try another upstream after a 100 Continue, or once a chunked body has
    // outgrown its retry buffer.
    if (this.options.mayFailOver && (this.expectsContinue || this.isChunked)) this.release()
    this.close(() => this.stream.decline(reason))
  }

  reset(reason?: string, resetCode?: number): void {
    this.close(() => this.stream.reset(reason, resetCode))
  }

  resetAfterData(reason?: string, resetCode?: number): void {
    this.close(() => this.stream.resetAfterData(reason, resetCode))
  }

  private close(operation: () => void): void {
    if (this.response === undefined) return operation()
    this.startHolding()
    this.hold(operation)
  }

  private startHolding(): void {
    if (this.timer !== undefined) return
    this.timer = setTimeout(() => this.release(), HOLD_MS).unref()
    // RFC 9110 §10.1.1: the client may send nothing until it is asked to.
    if (this.expectsContinue && this.response?.hasSent100Continue === false)
      this.stream.write(CONTINUE)
  }

  private hold(operation: () => void): void {
    this.heldOperations.push(() => {
      if (!this.stream.isClosed) operation()
    })
  }

  private flush(): void {
    for (const operation of this.heldOperations.splice(0)) operation()
  }
}

function mayBeKeptWhole({ framing, upgrade, head }: ServiceRequest, bytesMax: number): boolean {
  if (upgrade !== undefined) return false
  if (framing.kind === 'length') return framing.bytes <= bytesMax
  // A gRPC client may keep its side open until it has seen the end of the response.
  return headerValue(head.headers, 'content-type')?.startsWith('application/grpc') !== true
}
