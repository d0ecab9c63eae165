import type { Logger } from '../log/logger.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { collectorOf, sampleRateOf } from '../tracing/environment.ts'
import { Sampler, type SamplerOptions } from '../tracing/sampler.ts'
import type { TracingConfig } from '../tracing/settings.ts'
import { SpanExport } from '../tracing/span-export.ts'
import { warnOfUnsupportedVariables } from '../tracing/unsupported-variables.ts'
import type { AgentCollector } from './service/service-trace.ts'

/** Tracing for an agent that exports spans directly to its own collector. */
export class AgentTracing implements AgentCollector {
  readonly spans: SpanExport
  readonly sampler: Sampler

  private constructor(config: TracingConfig, spans: SpanExport) {
    this.spans = spans
    this.sampler = new Sampler(samplerOptions(config))
  }

  reload(config: TracingConfig): void {
    this.sampler.configure(samplerOptions(config))
  }

  /** Creates the agent's tracing. Returns undefined if no collector is configured. */
  static configured(
    config: TracingConfig | undefined,
    { metrics, logger }: { readonly metrics: Metrics; readonly logger: Logger },
  ): AgentTracing | undefined {
    if (config === undefined) return undefined
    warnOfUnsupportedVariables(config, logger.child('tracing'))
    const collector = collectorOf(config)
    if (collector === undefined) return undefined
    metrics.withExemplars()
    const resource = { 'service.name': 'piko-agent' }
    const spans = new SpanExport({ collector, resource, metrics, logger: logger.child('tracing') })
    return new AgentTracing(config, spans)
  }
}

/**
 * Nodes make the sampling decision for their requests. No other sender is known, so none is
 * trusted.
 */
function samplerOptions(config: TracingConfig): SamplerOptions {
  return { sampleRate: sampleRateOf(config), trusted: [] }
}
