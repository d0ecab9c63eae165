import { detectResources, envDetector } from '@opentelemetry/resources'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { toError } from '../std/errors.ts'
import { CollectorClient } from './collector-client.ts'
import type { Collector, QueueLimits } from './environment.ts'
import { OtlpSpans } from './otlp-spans.ts'
import type { PartialSuccess } from './partial-success.ts'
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
