import { expect, test } from 'vitest'
import { formatReport } from './bench-report.ts'
import { formatProgressLine } from './progress-bar.ts'
import { BenchStats } from './bench-stats.ts'

function tally(): BenchStats {
  const counted = new BenchStats()
  for (let i = 0; i < 6; i += 1) counted.succeeded(2)
  counted.failed('ECONNRESET')
  counted.failed('status 502')
  counted.failed('status 502')
  return counted
}

test('BenchReport: throughput counts successful requests only', () => {
  const report = tally().report(2_000)
  expect(report).toMatchObject({ requests: 9, failed: 3, throughput: 3 })
})

test('BenchReport: lists errors by kind, most frequent first', () => {
  expect(Object.entries(tally().report(1).errors)).toEqual([
    ['status 502', 2],
    ['ECONNRESET', 1],
  ])
})

test('formatReport: text output starts with the throughput line, which scripts parse', () => {
  const text = formatReport(tally().report(2_000), 'text')
  expect(text).toMatch(/^Throughput: 3\.00 requests\/sec\n/)
  expect(text).toContain('p50 2.00ms')
  expect(text).toContain('  2 × status 502\n')
})

test('formatReport: a run without failures lists no errors', () => {
  const counted = new BenchStats()
  counted.succeeded(1)
  expect(formatReport(counted.report(100), 'text')).not.toContain('Errors')
})

test('formatReport: JSON output is one line with the whole report', () => {
  const report = tally().report(2_000)
  const text = formatReport(report, 'json')
  expect(text.trimEnd().split('\n')).toHaveLength(1)
  expect(JSON.parse(text)).toEqual(report)
})

test('formatProgressLine: shows the percentage completed, capped at 100%', () => {
  expect(formatProgressLine(50, 200)).toBe(`[${'█'.repeat(7).padEnd(30)}]  25%  50/200`)
  expect(formatProgressLine(0, 200)).toContain('  0%')
  expect(formatProgressLine(300, 200)).toContain('100%')
})
