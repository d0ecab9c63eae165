import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { detectResources, envDetector } from '@opentelemetry/resources'
import {
  createKeepAliveAgent,
  readBytes,
  retryAfterMs,
  sendRequest,
} from '../net/outbound/http-request.ts'
import { SocketDialer } from '../net/socket/socket-dialer.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { Backoff } from '#std/backoff.ts'
import { toError } from '#std/errors.ts'
import type { Collector, QueueLimits } from './environment.ts'
import { OtlpSpans } from './otlp-spans.ts'
import { type PartialSuccess, readPartialSuccess } from './partial-success.ts'
import { ProtobufWriter } from './protobuf-writer.ts'
import type { Span, SpanAttributes } from './span.ts'

export interface OtlpExporterOptions {
  readonly collector: Collector
  readonly tls?: ClientTls | undefined
  readonly limits: QueueLimits
  /**
   * Resource attributes of this process. OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES override
   * them.
   */
  readonly resource: SpanAttributes
  /** Resource attributes for the agent spans that a node exports on the agents' behalf. */
  readonly agentResource: SpanAttributes
  readonly version: string
  /** Called when a batch export has finished, whether it succeeded or failed. */
  readonly onBatchDone: (spanCount: number, outcome: PartialSuccess | Error) => void
}

/**
 * Exports spans in batches:
 *
 *     add ──▶ OtlpSpans (encoded) ──batch full or delay elapsed──▶ CollectorClient
 *
 * This is the only file that loads an OpenTelemetry package, so import it only if tracing is
 * enabled.
 */
export class OtlpExporter {
  private readonly options: OtlpExporterOptions
  private readonly localSpans: OtlpSpans
  private readonly agentSpans: OtlpSpans
  private readonly client: CollectorClient
  /** In-flight batches. Their number is bounded by the span queue limit. */
  private readonly inFlightBatches = new Set<Promise<void>>()
  private spanCount = 0
  private flushTimer: NodeJS.Timeout | undefined

  constructor(options: OtlpExporterOptions) {
    const { resource, agentResource, version } = options
    this.options = options
    this.localSpans = new OtlpSpans({ resource: { ...resource, ...readEnvResource() }, version })
    this.agentSpans = new OtlpSpans({ resource: agentResource, version })
    this.client = new CollectorClient(options.collector, options.tls)
  }

  add(span: Span, isFromAgent: boolean): void {
    const spans = isFromAgent ? this.agentSpans : this.localSpans
    spans.add(span)
    this.spanCount += 1
    const { spansPerBatchMax, delayMs } = this.options.limits
    if (this.spanCount >= spansPerBatchMax) return this.flush()
    this.flushTimer ??= setTimeout(() => this.flush(), delayMs).unref()
  }

  /** Flushes the remaining spans and closes the client. */
  async close(): Promise<void> {
    this.flush()
    await Promise.all(this.inFlightBatches)
    this.client.close()
  }

  private flush(): void {
    clearTimeout(this.flushTimer)
    this.flushTimer = undefined
    const { spanCount } = this
    if (spanCount === 0) return
    this.spanCount = 0
    const request = new ProtobufWriter(this.localSpans.byteLength + this.agentSpans.byteLength)
    this.localSpans.moveTo(request)
    this.agentSpans.moveTo(request)
    const delivery = this.deliver(request.bytes, spanCount).finally(() => {
      this.inFlightBatches.delete(delivery)
    })
    this.inFlightBatches.add(delivery)
  }

  private async deliver(request: Uint8Array, spanCount: number): Promise<void> {
    const { limits, onBatchDone } = this.options
    onBatchDone(spanCount, await this.client.send(request, limits.timeoutMs).catch(toError))
  }
}

/** Reads OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES. All values are strings. */
function readEnvResource(): SpanAttributes {
  const { attributes } = detectResources({ detectors: [envDetector] })
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [name, String(value)]),
  )
}

/** Statuses that may be retried, per "Retryable Response Codes" in the OTLP/HTTP specification. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([429, 502, 503, 504])
const RETRY_BACKOFF = { minMs: 1_000, maxMs: 5_000, jitter: 0.2 }

/** Maximum response size. A valid response contains only a count and a message. */
const RESPONSE_BYTES_MAX = 64 * 1_024

/** A failed export attempt. */
interface ExportFailure {
  readonly error: Error
  /** Minimum delay before the next attempt. Infinity if the failure is not retryable. */
  readonly waitMs: number
}

/** Sends span batches to a collector using OTLP/HTTP with protobuf encoding. */
export class CollectorClient {
  private readonly collector: Collector
  private readonly tls: ClientTls | undefined
  private readonly dialer = new SocketDialer()
  private readonly httpAgent = createKeepAliveAgent()

  constructor(collector: Collector, tls: ClientTls | undefined) {
    this.collector = collector
    this.tls = tls
  }

  /** Sends a batch, retrying for up to `timeoutMs`. Rejects with the last error. */
  async send(request: Uint8Array, timeoutMs: number): Promise<PartialSuccess> {
    const signal = AbortSignal.timeout(timeoutMs)
    const deadlineMs = performance.now() + timeoutMs
    const body = this.collector.isCompressed ? await promisify(gzip)(request) : request
    const backoff = new Backoff(RETRY_BACKOFF, Math.random)
    for (;;) {
      const outcome = await this.attempt(body, signal).catch((cause: unknown): ExportFailure => {
        const error = signal.aborted ? new Error('the request timed out') : toError(cause)
        return { error, waitMs: 0 }
      })
      if (!('error' in outcome)) return outcome
      const delayMs = Math.max(outcome.waitMs, backoff.nextMs())
      if (performance.now() + delayMs >= deadlineMs) throw outcome.error
      await sleep(delayMs, undefined, { ref: false })
    }
  }

  close(): void {
    this.httpAgent.destroy()
  }

  private async attempt(
    body: Uint8Array,
    signal: AbortSignal,
  ): Promise<PartialSuccess | ExportFailure> {
    const { collector, tls, dialer, httpAgent } = this
    const headers = {
      ...collector.headers,
      'content-type': 'application/x-protobuf',
      ...(collector.isCompressed && { 'content-encoding': 'gzip' }),
    }
    const target = { url: new URL(collector.url), tls, dialer, connections: httpAgent }
    const response = await sendRequest({ ...target, method: 'POST', headers, body, signal })
    // Ignore body errors. The status decides the outcome, and retrying would duplicate the spans.
    const content = await readBytes(response, RESPONSE_BYTES_MAX).catch(() => Buffer.alloc(0))
    const { statusCode: status = 0 } = response
    if (status >= 200 && status < 300) return readPartialSuccess(content)
    const serverDelayMs = retryAfterMs(response.headers['retry-after'], Date.now())
    return {
      error: new Error(`the collector responded with status ${status}`),
      waitMs: RETRYABLE_STATUSES.has(status) ? serverDelayMs : Number.POSITIVE_INFINITY,
    }
  }
}
