import { buildInfo } from '../build-info.ts'
import type { Logger } from '../log/logger.ts'
import type { Counter } from '../metrics/counter.ts'
import type { Family } from '../metrics/family.ts'
import type { Metrics } from '../metrics/metrics.ts'
import type { ClientTls } from '../net/tls/client-tls.ts'
import { loadClientTls } from '../net/tls/client-tls-files.ts'
import { describeError } from '../std/errors.ts'
import { RepeatFilter } from '../std/repeat-filter.ts'
import { type Collector, queueLimitsOf } from './environment.ts'
import type { OtlpExport } from './otlp-export.ts'
import type { PartialSuccess } from './partial-success.ts'
import type { Span, SpanAttributes } from './span.ts'

export interface SpanExportOptions {
  readonly collector: Collector
  /** Describe the program: `service.name`, `service.instance.id`. */
  readonly resource: SpanAttributes
  readonly metrics: Metrics
  readonly logger: Logger
}

/** The least time between two log lines about one trouble. */
const SAME_TROUBLE_MS = 60_000
/** A collector's message is logged up to this length. */
const SHOWN_MAX = 300
/** How long a program that ends may take to send its last spans. */
const LAST_SPANS_MS = 2_000

/**
 * Sends the spans of a program to its collector:
 *
 *     add ──▶ queue, bounded ──batches──▶ OtlpExport ──▶ collector
 *              └─ full: dropped, counted     └─ down: retried for 10 s, then dropped, counted
 *
 * So a collector that is down costs no request, and no more memory than the queue.
 */
export class SpanExport {
  private readonly options: SpanExportOptions
  private readonly limits = queueLimitsOf()
  private readonly exported: Counter
  private readonly dropped: Family<Counter>
  private otlp: OtlpExport | undefined
  /** Spans that were handed over, and have neither arrived nor been given up. */
  private waitingCount = 0
  private readonly troubles = new RepeatFilter(SAME_TROUBLE_MS)

  constructor(options: SpanExportOptions) {
    this.options = options
    const { metrics } = options
    this.exported = metrics.counter(
      'piko_tracing_spans_exported_total',
      'Spans that the collector took.',
    )
    this.dropped = metrics.counterFamily(
      'piko_tracing_spans_dropped_total',
      'Dropped spans: the queue was full (queue), or the collector took none (collector) or not ' +
        'all (rejected).',
      ['reason'],
    )
  }

  /** Loads the exporter. Spans that come before are dropped. */
  async start(): Promise<void> {
    const { OtlpExport } = await import('./otlp-export.ts')
    const { collector, resource } = this.options
    const { version } = buildInfo()
    this.otlp = new OtlpExport({
      collector,
      tls: this.loadTls(),
      limits: this.limits,
      resource: { 'service.version': version, ...resource },
      agentResource: { 'service.name': 'piko-agent' },
      version,
      sent: (spanCount, outcome) => this.sent(spanCount, outcome),
    })
  }

  /** `isOfAgent`: a span that an agent without a collector sent to this node. */
  add(span: Span, isOfAgent = false): void {
    if (this.otlp === undefined || this.waitingCount >= this.limits.spansMax) {
      return this.dropped.with('queue').inc()
    }
    this.waitingCount += 1
    this.otlp.add(span, isOfAgent)
  }

  /** Sends what is left, if the collector takes it soon. */
  async close(): Promise<void> {
    const { otlp } = this
    this.otlp = undefined
    let patience: NodeJS.Timeout | undefined
    const isOver = new Promise<void>((resolve) => {
      patience = setTimeout(resolve, LAST_SPANS_MS)
    })
    await Promise.race([otlp?.close().catch(() => {}), isOver])
    clearTimeout(patience)
  }

  /** Tracing never stops a start: with unusable files, the default authorities are trusted. */
  private loadTls(): ClientTls | undefined {
    const { collector, logger } = this.options
    try {
      return loadClientTls({ ...collector.tls, serverName: '', insecureSkipVerify: false })
    } catch (error) {
      const text = 'the certificates of OTEL_EXPORTER_OTLP_* are ignored'
      logger.warn(text, { reason: describeError(error) })
      return undefined
    }
  }

  private sent(spanCount: number, outcome: PartialSuccess | Error): void {
    this.waitingCount -= spanCount
    if (outcome instanceof Error) {
      this.dropped.with('collector').inc(spanCount)
      return this.warn('the collector takes no spans', describeError(outcome), spanCount)
    }
    const rejected = Math.min(spanCount, outcome.rejected)
    const reason = outcome.message.slice(0, SHOWN_MAX)
    this.exported.inc(spanCount - rejected)
    if (rejected > 0) {
      this.dropped.with('rejected').inc(rejected)
      this.warn('the collector rejects spans', reason, rejected)
    } else if (reason !== '') this.warn('the collector warns', reason, 0)
  }

  private warn(text: string, reason: string, dropped: number): void {
    if (!this.troubles.isNew(text, performance.now())) return
    this.options.logger.warn(text, { reason, dropped })
  }
}
