import { formatDuration } from '#std/duration.ts'
import type { BenchHttpConfig } from './settings.ts'

/** The result of a benchmark. */
export interface BenchReport {
  readonly requests: number
  readonly failed: number
  readonly durationMs: number
  /** Successful requests per second. */
  readonly throughput: number
  /** Latency of successful requests. */
  readonly latencyMs: Readonly<Record<'p50' | 'p90' | 'p99' | 'p999' | 'max', number>>
  /** Failure counts by kind, most frequent first. */
  readonly errors: Readonly<Record<string, number>>
}

/**
 * Formats the report as human-readable text or as a single line of JSON, with a trailing newline.
 */
export function formatReport(report: BenchReport, output: BenchHttpConfig['output']): string {
  return output === 'json' ? `${JSON.stringify(report)}\n` : formatText(report)
}

function formatText(report: BenchReport): string {
  const { requests, failed, durationMs, throughput, latencyMs, errors } = report
  const { p50, p90, p99, p999, max } = latencyMs
  const errorLines = Object.entries(errors).map(([kind, count]) => `  ${count} × ${kind}`)
  return [
    `Throughput: ${throughput.toFixed(2)} requests/sec`,
    `Requests:   ${requests} in ${formatDuration(Math.round(durationMs))}, ${failed} failed`,
    `Latency:    p50 ${formatMs(p50)}  p90 ${formatMs(p90)}  p99 ${formatMs(p99)}  ` +
      `p99.9 ${formatMs(p999)}  max ${formatMs(max)}`,
    ...(errorLines.length === 0 ? [] : ['Errors:', ...errorLines]),
    '',
  ].join('\n')
}

function formatMs(durationMs: number): string {
  return `${durationMs.toFixed(durationMs < 10 ? 2 : 0)}ms`
}
