import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'
import { resolveCollector, resolveSampleRate } from '#io/tracing/environment.ts'
import { Sampler, type SamplerOptions } from '#io/tracing/sampler.ts'
import { SpanExporter } from '#io/tracing/span-exporter.ts'
import { warnAboutUnsupportedVariables } from '#io/tracing/unsupported-variables.ts'
import { RelayTracer } from '../cluster/relay/relay-span.ts'
import { RequestTracer } from '../proxy/routing/request-trace.ts'
import { hasTls } from '#io/net/tls/settings.ts'
import type { ServerConfig } from '../settings.ts'

/** A node's tracing components. Created only if a collector is configured. */
export class NodeTracing {
  /** Samples and traces client requests. */
  readonly requestTracer: RequestTracer
  /** Traces requests relayed from other nodes. */
  readonly relayTracer: RelayTracer
  readonly spanExporter: SpanExporter
  private readonly sampler: Sampler

  private constructor(config: ServerConfig, nodeId: string, spanExporter: SpanExporter) {
    this.spanExporter = spanExporter
    this.sampler = new Sampler(toSamplerOptions(config))
    const scheme = hasTls(config.proxy.tls) ? 'https' : 'http'
    this.requestTracer = new RequestTracer({
      nodeId,
      scheme,
      sampler: this.sampler,
      spans: spanExporter,
    })
    this.relayTracer = new RelayTracer(nodeId, spanExporter)
  }

  /** Returns undefined if no collector is configured, which disables tracing. */
  static fromConfig(
    config: ServerConfig,
    {
      nodeId,
      ...telemetry
    }: { readonly nodeId: string; readonly metrics: Metrics; readonly logger: Logger },
  ): NodeTracing | undefined {
    warnAboutUnsupportedVariables(config.tracing, telemetry.logger)
    const collector = resolveCollector(config.tracing)
    if (collector === undefined) return undefined
    telemetry.metrics.withExemplars()
    const resource = { 'service.name': 'piko', 'service.instance.id': nodeId }
    return new NodeTracing(config, nodeId, new SpanExporter({ collector, resource, ...telemetry }))
  }

  async start(): Promise<void> {
    await this.spanExporter.start()
  }

  reload(config: ServerConfig): void {
    this.sampler.configure(toSamplerOptions(config))
  }

  /** Flushes the queued spans. */
  async close(): Promise<void> {
    await this.spanExporter.close()
  }
}

function toSamplerOptions({ tracing, proxy }: ServerConfig): SamplerOptions {
  const trustedCidrs = [...expandTrustedProxies(proxy.trustedProxies), ...tracing.trust]
  return { sampleRate: resolveSampleRate(tracing), trustedCidrs }
}
