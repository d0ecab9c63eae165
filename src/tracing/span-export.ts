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
  /** Resource attributes of this process, such as `service.name` and `service.instance.id`. */
  readonly resource: SpanAttributes
  readonly metrics: Metrics
  readonly logger: Logger
}

/** Minimum interval between repeats of the same warning. */
const SAME_TROUBLE_MS = 60_000
/** Maximum length of a collector message in the log. */
const SHOWN_MAX = 300
/** How long to wait for the final spans to be exported at shutdown. */
const LAST_SPANS_MS = 2_000

/**
 * Exports a process's spans to its collector:
 *
 *     add ──▶ bounded queue ──batches──▶ OtlpExporter ──▶ collector
 *              └─ full: drop and count    └─ down: retry for 10 s, then drop and count
 *
 * A collector outage therefore never affects requests, and uses no more memory than the queue.
 */
export class SpanExport {
  private readonly options: SpanExportOptions
  private readonly limits = queueLimitsOf()
  private readonly exported: Counter
  private readonly dropped: Family<Counter>
  private otlp: OtlpExport | undefined
  /** Number of spans that are queued or in flight. */
  private waitingCount = 0
  private readonly troubles = new RepeatFilter(SAME_TROUBLE_MS)

  constructor(options: SpanExportOptions) {
    this.options = options
    const { metrics } = options
    this.exported = metrics.counter(
      'piko_tracing_spans_exported_total',
      'Spans accepted by the collector.',
    )
    this.dropped = metrics.counterFamily(
      'piko_tracing_spans_dropped_total',
      'Spans dropped because the queue was full (queue), the export failed (collector), or ' +
        'the collector rejected part of a batch (rejected).',
      ['reason'],
    )
  }

  /** Loads the exporter. Spans added before this completes are dropped. */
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

  /**
   * Queues a span. `isFromAgent` marks a span that an agent without a collector sent to this node.
   */
  add(span: Span, isOfAgent = false): void {
    if (this.otlp === undefined || this.waitingCount >= this.limits.spansMax) {
      return this.dropped.with('queue').inc()
    }
    this.waitingCount += 1
    this.otlp.add(span, isOfAgent)
  }

  /** Flushes the remaining spans, waiting up to FLUSH_TIMEOUT_MS. */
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

  /**
   * Falls back to the default CAs if the files are unusable, since tracing must not block startup.
   */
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
      return this.warn('failed to export spans to the collector', describeError(outcome), spanCount)
    }
    const rejected = Math.min(spanCount, outcome.rejected)
    const reason = outcome.message.slice(0, SHOWN_MAX)
    this.exported.inc(spanCount - rejected)
    if (rejected > 0) {
      this.dropped.with('rejected').inc(rejected)
      this.warn('the collector rejects spans', reason, rejected)
    } else if (reason !== '') this.warn('the collector returned a warning', reason, 0)
  }

  private warn(text: string, reason: string, dropped: number): void {
    if (!this.troubles.isNew(text, performance.now())) return
    this.options.logger.warn(text, { reason, dropped })
  }
}
