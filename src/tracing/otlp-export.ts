import type { Agent, AgentOptions } from 'node:http'
import type { IOtlpExportDelegate } from '@opentelemetry/otlp-exporter-base'
import {
  convertLegacyHttpOptions,
  createOtlpHttpExportDelegate,
} from '@opentelemetry/otlp-exporter-base/node-http'
import { detectResources, envDetector } from '@opentelemetry/resources'
import type { Collector, QueueLimits } from './environment.ts'
import { OtlpSpans } from './otlp-spans.ts'
import { ProtobufWriter } from './protobuf-writer.ts'
import type { Span, SpanAttributes } from './span.ts'

export interface OtlpExportOptions {
  readonly collector: Collector
  readonly limits: QueueLimits
  /** Describe the program; OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES go before them. */
  readonly resource: SpanAttributes
  /** Describe the agents whose spans come through a node. */
  readonly agentResource: SpanAttributes
  readonly version: string
  /** A batch has left the queue and reached the collector, or not. */
  readonly sent: (spanCount: number, error: Error | undefined) => void
}

/** A request for the collector. */
interface Batch {
  readonly bytes: Uint8Array
  readonly spanCount: number
}

/**
 * Sends spans in batches:
 *
 *     add ──▶ OtlpSpans, encoded ──full, or after a delay──▶ exporter ──▶ collector
 *
 * OpenTelemetry's exporter sends and retries, and reads the variables for that. Only this file
 * loads it: import it when tracing is on.
 */
export class OtlpExport {
  private readonly options: OtlpExportOptions
  private readonly own: OtlpSpans
  private readonly agents: OtlpSpans
  private readonly exporter: IOtlpExportDelegate<Batch>
  private spanCount = 0
  private delay: NodeJS.Timeout | undefined

  constructor(options: OtlpExportOptions) {
    const { resource, agentResource, version } = options
    this.options = options
    this.own = new OtlpSpans({ resource: { ...resource, ...inheritedResource() }, version })
    this.agents = new OtlpSpans({ resource: agentResource, version })
    this.exporter = createExporter(options)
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
    await this.exporter.shutdown()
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
    this.exporter.export({ bytes: request.bytes, spanCount }, ({ error }) =>
      this.options.sent(spanCount, error),
    )
  }
}

function createExporter({ collector, limits }: OtlpExportOptions): IOtlpExportDelegate<Batch> {
  const { url, headers } = collector
  const given = { headers: { ...headers }, ...(url !== undefined && { url }) }
  const options = convertLegacyHttpOptions(given, 'TRACES', 'v1/traces', {
    'Content-Type': 'application/x-protobuf',
  })
  const timeoutMillis = Math.min(options.timeoutMillis, limits.timeoutMs)
  return createOtlpHttpExportDelegate(
    {
      ...options,
      timeoutMillis,
      agentFactory: async (protocol) =>
        limitDials(await options.agentFactory(protocol), timeoutMillis),
      // The queue bounds what is being sent.
      concurrencyLimit: limits.spansMax,
    },
    { serializeRequest: ({ bytes }) => bytes, deserializeResponse: () => ({}) },
    'otlp_http_span_exporter',
    { name: 'span', countItems: ({ spanCount }) => spanCount },
    undefined,
  )
}

/** The exporter's timeout begins once it is connected; that of its agent includes the dial. */
function limitDials(agent: Agent, timeoutMs: number): Agent {
  const { options } = agent as Agent & { readonly options: AgentOptions }
  options.timeout = timeoutMs
  return agent
}

/** OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES, whose values are texts. */
function inheritedResource(): SpanAttributes {
  const { attributes } = detectResources({ detectors: [envDetector] })
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [name, String(value)]),
  )
}
