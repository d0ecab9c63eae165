import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { CLIENT_CLOSED } from '#io/net/http/local-reply.ts'
import type { Stream } from '#core/yamux/session.ts'
import type { ServiceExchange } from '../service/service-exchange.ts'
import type { ServiceResponse } from '../service/service-response.ts'
import { ExchangeCapture } from './exchange-capture.ts'
import type { Destination, RecordedRequest, RequestHistory } from './request-history.ts'

export interface RecordingOptions {
  readonly history: RequestHistory
  readonly endpointId: string
  readonly destination: Destination
  readonly mayFailOver: boolean
}

/** Enters one exchange in the history: first as pending, and then with its outcome. */
export class RequestRecording {
  readonly capture: ExchangeCapture
  private readonly options: RecordingOptions
  private readonly timeMs = Date.now()
  private readonly startedMs = performance.now()
  private id: number | undefined

  constructor(stream: Stream, options: RecordingOptions) {
    this.options = options
    this.capture = new ExchangeCapture(stream, {
      mayFailOver: options.mayFailOver,
      budget: options.history.budget,
      inFlightBudget: options.history.inFlightBudget,
      onRequest: ({ head }, response) => {
        this.id = options.history.addPending(() => this.snapshot(head, response))
      },
    })
  }

  finish({ request, response, reason, isRefused }: ServiceExchange): void {
    if (request === undefined) return
    const isCancelled = response.status === 0
    const finished = {
      ...this.snapshot(request, response),
      isPending: false,
      rejected: isRefused,
      status: isCancelled ? CLIENT_CLOSED.status : response.status,
      reason: reason ?? (isCancelled ? CLIENT_CLOSED.reason : undefined),
    }
    this.capture.enqueue(() => {
      finished.body.settle()
      finished.responseBody.settle()
      const durationMs = performance.now() - this.startedMs
      this.options.history.add({ ...finished, durationMs }, this.id)
    })
  }

  private snapshot(head: RequestHead, response: ServiceResponse): Omit<RecordedRequest, 'id'> {
    return {
      endpointId: this.options.endpointId,
      destination: this.options.destination,
      timeMs: this.timeMs,
      head,
      body: this.capture.requestBody,
      isPending: true,
      status: response.status,
      responseHeaders: response.headers,
      responseBody: this.capture.responseBody,
      durationMs: performance.now() - this.startedMs,
      reason: undefined,
      repeats: undefined,
    }
  }
}
