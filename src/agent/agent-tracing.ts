import type { Logger } from '#io/log/logger.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { resolveCollector, resolveSampleRate } from '#io/tracing/environment.ts'
import { Sampler, type SamplerOptions } from '#io/tracing/sampler.ts'
import type { TracingConfig } from '#io/tracing/settings.ts'
import { SpanExporter } from '#io/tracing/span-exporter.ts'
import { warnAboutUnsupportedVariables } from '#io/tracing/unsupported-variables.ts'
import type { AgentCollector } from './service/service-trace.ts'

/** Tracing for an agent that exports spans directly to its own collector. */
export class AgentTracing implements AgentCollector {
  readonly spanExporter: SpanExporter
  readonly sampler: Sampler

  private constructor(config: TracingConfig, spanExporter: SpanExporter) {
    this.spanExporter = spanExporter
    this.sampler = new Sampler(toSamplerOptions(config))
  }

  reload(config: TracingConfig): void {
    this.sampler.configure(toSamplerOptions(config))
  }

  /** Creates the agent's tracing. Returns undefined if no collector is configured. */
  static fromConfig(
    config: TracingConfig | undefined,
    { metrics, logger }: { readonly metrics: Metrics; readonly logger: Logger },
  ): AgentTracing | undefined {
    if (config === undefined) return undefined
    warnAboutUnsupportedVariables(config, logger.child('tracing'))
    const collector = resolveCollector(config)
    if (collector === undefined) return undefined
    metrics.withExemplars()
    const resource = { 'service.name': 'piko-agent' }
    const spanExporter = new SpanExporter({
      collector,
      resource,
      metrics,
      logger: logger.child('tracing'),
    })
    return new AgentTracing(config, spanExporter)
  }
}

/**
 * Builds the sampler options. No client is trusted to force sampling: the node makes the sampling
 * decision for the requests that it forwards.
 */
function toSamplerOptions(config: TracingConfig): SamplerOptions {
  return { sampleRate: resolveSampleRate(config), trustedCidrs: [] }
}
