import type { Logger } from '../log/logger.ts'
import type { Metrics } from '../metrics/metrics.ts'
import { collectorOf, sampleRateOf } from '../tracing/environment.ts'
import { Sampler, type SamplerOptions } from '../tracing/sampler.ts'
import type { TracingConfig } from '../tracing/settings.ts'
import { SpanExport } from '../tracing/span-export.ts'
import { warnOfUnsupportedVariables } from '../tracing/unsupported-variables.ts'
import type { AgentCollector } from './service/service-trace.ts'

/** The tracing of an agent that has a collector of its own. */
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

  /** Undefined: no collector is configured. */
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

/** The nodes decide for their requests; who sent the others is unknown. */
function samplerOptions(config: TracingConfig): SamplerOptions {
  return { sampleRate: sampleRateOf(config), trusted: [] }
}
