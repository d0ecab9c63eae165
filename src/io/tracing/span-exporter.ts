import { buildInfo } from '../release/build-info.ts'
import type { Logger } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { Family } from '../metrics/family.ts'
import type { Metrics } from '../metrics/metrics.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { describeError } from '#std/errors.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'
import { loadCollectorTls, UNUSABLE_FILES_WARNING } from './collector-tls.ts'
import { type Collector, resolveQueueLimits } from './environment.ts'
import type { OtlpExporter } from './otlp-exporter.ts'
import type { PartialSuccess } from './partial-success.ts'
import type { Span, SpanAttributes } from './span.ts'

export interface SpanExporterOptions {
  readonly collector: Collector
  /** Resource attributes of this process, such as `service.name` and `service.instance.id`. */
  readonly resource: SpanAttributes
  readonly metrics: Metrics
  readonly logger: Logger
}

/** Minimum interval between repeats of the same warning. */
const WARNING_INTERVAL_MS = 60_000
/** Maximum length of a collector message in the log. */
const LOGGED_MESSAGE_LENGTH_MAX = 300
/** How long to wait for the final spans to be exported at shutdown. */
const FLUSH_TIMEOUT_MS = 2_000

/**
 * Exports a process's spans to its collector:
 *
 *     add ──▶ bounded queue ──batches──▶ OtlpExporter ──▶ collector
 *              └─ full: drop and count    └─ down: retry for 10 s, then drop and count
 *
 * A collector outage therefore never affects requests, and uses no more memory than the queue.
 */
export class SpanExporter {
  private readonly options: SpanExporterOptions
  private readonly limits = resolveQueueLimits()
  private readonly exportedCounter: Counter
  private readonly droppedCounters: Family<Counter>
  private otlpExporter: OtlpExporter | undefined
  /** Number of spans that are queued or in flight. */
  private pendingCount = 0
  private readonly warningFilter = new RepeatFilter(WARNING_INTERVAL_MS)

  constructor(options: SpanExporterOptions) {
    this.options = options
    const { metrics } = options
    this.exportedCounter = metrics.counter(
      'piko_tracing_spans_exported_total',
      'Spans accepted by the collector.',
    )
    this.droppedCounters = metrics.counterFamily(
      'piko_tracing_spans_dropped_total',
      'Dropped spans, by reason. queue: the queue was full. collector: the export failed. ' +
        'rejected: the collector rejected part of a batch.',
      ['reason'],
    )
  }

  /** Loads the exporter. Spans added before this completes are dropped. */
  async start(): Promise<void> {
    const { OtlpExporter } = await import('./otlp-exporter.ts')
    const { collector, resource } = this.options
    const { version } = buildInfo()
    this.otlpExporter = new OtlpExporter({
      collector,
      tls: this.loadTls(),
      limits: this.limits,
      resource: { 'service.version': version, ...resource },
      agentResource: { 'service.name': 'piko-agent' },
      version,
      onBatchDone: (spanCount, outcome) => this.recordOutcome(spanCount, outcome),
    })
  }

  /**
   * Queues a span. `isFromAgent` marks a span that an agent without a collector sent to this node.
   */
  add(span: Span, isFromAgent = false): void {
    if (this.otlpExporter === undefined || this.pendingCount >= this.limits.spansMax) {
      return this.droppedCounters.withLabels('queue').inc()
    }
    this.pendingCount += 1
    this.otlpExporter.add(span, isFromAgent)
  }

  /** Flushes the remaining spans, waiting up to FLUSH_TIMEOUT_MS. */
  async close(): Promise<void> {
    const { otlpExporter } = this
    this.otlpExporter = undefined
    let timer: NodeJS.Timeout | undefined
    const timeout = new Promise<void>((resolve) => {
      timer = setTimeout(resolve, FLUSH_TIMEOUT_MS)
    })
    await Promise.race([otlpExporter?.close().catch(() => {}), timeout])
    clearTimeout(timer)
  }

  /**
   * Loads the TLS settings for the collector. Falls back to the default CAs if the files are
   * unusable, since tracing must not block startup.
   */
  private loadTls(): ClientTls | undefined {
    const { collector, logger } = this.options
    try {
      return loadCollectorTls(collector)
    } catch (error) {
      logger.warn(UNUSABLE_FILES_WARNING, { reason: describeError(error) })
      return undefined
    }
  }

  private recordOutcome(spanCount: number, outcome: PartialSuccess | Error): void {
    this.pendingCount -= spanCount
    if (outcome instanceof Error) {
      this.droppedCounters.withLabels('collector').inc(spanCount)
      return this.warn('failed to export spans to the collector', describeError(outcome), spanCount)
    }
    const rejectedCount = Math.min(spanCount, outcome.rejectedSpans)
    const reason = outcome.message.slice(0, LOGGED_MESSAGE_LENGTH_MAX)
    this.exportedCounter.inc(spanCount - rejectedCount)
    if (rejectedCount > 0) {
      this.droppedCounters.withLabels('rejected').inc(rejectedCount)
      this.warn('the collector rejected some spans', reason, rejectedCount)
    } else if (reason !== '') this.warn('the collector returned a warning', reason, 0)
  }

  private warn(text: string, reason: string, droppedCount: number): void {
    if (!this.warningFilter.isNew(text, performance.now())) return
    this.options.logger.warn(text, { reason, dropped: droppedCount })
  }
}
