import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { gzip } from 'node:zlib'
import { detectResources, envDetector } from '@opentelemetry/resources'
import {
  keptConnections,
  readBytes,
  retryAfterMs,
  sendRequest,
} from '../net/outbound/http-request.ts'
import { SocketDialer } from '../net/socket/socket-dialer.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { Backoff } from '../std/backoff.ts'
import { toError } from '../std/errors.ts'
import type { Collector, QueueLimits } from './environment.ts'
import { OtlpSpans } from './otlp-spans.ts'
import { type PartialSuccess, readPartialSuccess } from './partial-success.ts'
import { ProtobufWriter } from './protobuf-writer.ts'
import type { Span, SpanAttributes } from './span.ts'

export interface OtlpExportOptions {
  readonly collector: Collector
  readonly tls?: ClientTls | undefined
  readonly limits: QueueLimits
  /** Describe the program; OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES go before them. */
  readonly resource: SpanAttributes
  /** Describe the agents whose spans come through a node. */
  readonly agentResource: SpanAttributes
  readonly version: string
  /** A batch has left the queue and reached the collector, or not. */
  readonly sent: (spanCount: number, outcome: PartialSuccess | Error) => void
}

/**
 * Sends spans in batches:
 *
 *     add ──▶ OtlpSpans, encoded ──full, or after a delay──▶ CollectorClient
 *
 * Only this file loads a package of OpenTelemetry: import it when tracing is on.
 */
export class OtlpExport {
  private readonly options: OtlpExportOptions
  private readonly own: OtlpSpans
  private readonly agents: OtlpSpans
  private readonly client: CollectorClient
  /** The batches on their way; the queue of spans bounds them. */
  private readonly sending = new Set<Promise<void>>()
  private spanCount = 0
  private delay: NodeJS.Timeout | undefined

  constructor(options: OtlpExportOptions) {
    const { resource, agentResource, version } = options
    this.options = options
    this.own = new OtlpSpans({ resource: { ...resource, ...inheritedResource() }, version })
    this.agents = new OtlpSpans({ resource: agentResource, version })
    this.client = new CollectorClient(options.collector, options.tls)
  }

  add(span: Span, isOfAgent: boolean): void {
    const spans = isOfAgent ? this.agents : this.own
    spans.add(span)
    this.spanCount += 1
    const { batchMax, delayMs } = this.options.limits
    if (this.spanCount >= batchMax) return this.send()
    this.delay ??= setTimeout(() => this.send(), delayMs).unref()
  }

  /** Sends what is left. */
  async close(): Promise<void> {
    this.send()
    await Promise.all(this.sending)
    this.client.close()
  }

  private send(): void {
    clearTimeout(this.delay)
    this.delay = undefined
    const { spanCount } = this
    if (spanCount === 0) return
    this.spanCount = 0
    const request = new ProtobufWriter(this.own.byteLength + this.agents.byteLength)
    this.own.moveTo(request)
    this.agents.moveTo(request)
    const sending = this.deliver(request.bytes, spanCount).finally(() => {
      this.sending.delete(sending)
    })
    this.sending.add(sending)
  }

  private async deliver(request: Uint8Array, spanCount: number): Promise<void> {
    const { limits, sent } = this.options
    sent(spanCount, await this.client.send(request, limits.timeoutMs).catch(toError))
  }
}

/** OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES, whose values are texts. */
function inheritedResource(): SpanAttributes {
  const { attributes } = detectResources({ detectors: [envDetector] })
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [name, String(value)]),
  )
}

/** OTLP/HTTP, "Retryable Response Codes". No other status may be retried. */
const RETRIED_STATUSES: ReadonlySet<number> = new Set([429, 502, 503, 504])
const RETRY = { minMs: 1_000, maxMs: 5_000, jitter: 0.2 }

/** A response has a number and a message. */
const RESPONSE_BYTES_MAX = 64 * 1_024

/** An attempt that has failed. */
interface Failure {
  readonly error: Error
  /** The least delay before the next attempt; infinite if none may follow. */
  readonly waitMs: number
}

/** Sends batches of spans to a collector, by OTLP over HTTP with protobuf. */
export class CollectorClient {
  private readonly collector: Collector
  private readonly tls: ClientTls | undefined
  private readonly dialer = new SocketDialer()
  private readonly connections = keptConnections()

  constructor(collector: Collector, tls: ClientTls | undefined) {
    this.collector = collector
    this.tls = tls
  }

  /** Sends and retries for up to `timeoutMs`. Rejects with the last reason. */
  async send(request: Uint8Array, timeoutMs: number): Promise<PartialSuccess> {
    const signal = AbortSignal.timeout(timeoutMs)
    const endMs = performance.now() + timeoutMs
    const body = this.collector.isCompressed ? await promisify(gzip)(request) : request
    const backoff = new Backoff(RETRY, Math.random)
    for (;;) {
      const outcome = await this.attempt(body, signal).catch((cause: unknown): Failure => {
        const error = signal.aborted ? new Error('no response in time') : toError(cause)
        return { error, waitMs: 0 }
      })
      if (!('error' in outcome)) return outcome
      const delayMs = Math.max(outcome.waitMs, backoff.nextMs())
      if (performance.now() + delayMs >= endMs) throw outcome.error
      await sleep(delayMs, undefined, { ref: false })
    }
  }

  close(): void {
    this.connections.destroy()
  }

  private async attempt(body: Uint8Array, signal: AbortSignal): Promise<PartialSuccess | Failure> {
    const { collector, tls, dialer, connections } = this
    const headers = {
      ...collector.headers,
      'content-type': 'application/x-protobuf',
      ...(collector.isCompressed && { 'content-encoding': 'gzip' }),
    }
    const target = { url: new URL(collector.url), tls, dialer, connections }
    const response = await sendRequest({ ...target, method: 'POST', headers, body, signal })
    // The status has decided: a retry for a broken body would send the spans twice.
    const content = await readBytes(response, RESPONSE_BYTES_MAX).catch(() => Buffer.alloc(0))
    const { statusCode: status = 0 } = response
    if (status >= 200 && status < 300) return readPartialSuccess(content)
    const askedMs = retryAfterMs(response.headers['retry-after'], Date.now())
    return {
      error: new Error(`the collector responds with status ${status}`),
      waitMs: RETRIED_STATUSES.has(status) ? askedMs : Number.POSITIVE_INFINITY,
    }
  }
}
