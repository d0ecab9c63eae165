import { readFileSync } from 'node:fs'
import { selectorsOf } from './promql.ts'

/** Metrics of Prometheus and of the process: docs/reference/metrics.md does not list them. */
const OTHERS = /^(up$|process_|nodejs_)/

/** Returns the metrics in these expressions that Piko's documentation does not list. */
export function unknownMetrics(expressions: readonly string[]): string[] {
  const page = readFileSync('docs/reference/metrics.md', 'utf8')
  const metrics = expressions
    .flatMap(selectorsOf)
    .map(({ metric }) => metric.replace(/_(bucket|sum|count)$/, ''))
    .filter((metric) => !OTHERS.test(metric) && !page.includes(`| \`${metric}\` |`))
  return [...new Set(metrics)]
}
