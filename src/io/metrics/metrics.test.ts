import { expect, onTestFinished, test, vi } from 'vitest'
import { Metrics } from './metrics.ts'

test('counters, families and gauges appear in the text format', async () => {
  const metrics = new Metrics()
  metrics.counter('piko_things_total', 'Things.').inc(3)
  const family = metrics.counterFamily('piko_requests_total', 'Requests.', ['status', 'method'])
  family.withLabels('200', 'GET').inc()
  family.withLabels('200', 'GET').inc()
  family.withLabels('502', 'POST').inc()
  let level = 1
  metrics.gauge('piko_level', 'Level.', () => level)
  level = 7
  const text = await metrics.text()
  expect(text).toContain('# TYPE piko_things_total counter\npiko_things_total 3')
  expect(text).toContain('piko_requests_total{status="200",method="GET"} 2')
  expect(text).toContain('piko_requests_total{status="502",method="POST"} 1')
  expect(text).toContain('# TYPE piko_level gauge\npiko_level 7')
})

test('histogram buckets are cumulative, and values above the highest bound are counted', async () => {
  const metrics = new Metrics()
  const family = metrics.histogramFamily('piko_size_bytes', 'Sizes.', {
    labelNames: [],
    bounds: [10, 100],
  })
  for (const value of [1, 10, 11, 1_000]) family.withLabels().observe(value)
  const text = await metrics.text()
  expect(text).toContain('piko_size_bytes_bucket{le="10"} 2')
  expect(text).toContain('piko_size_bytes_bucket{le="100"} 3')
  expect(text).toContain('piko_size_bytes_bucket{le="+Inf"} 4')
  expect(text).toContain('piko_size_bytes_sum 1022')
  expect(text).toContain('piko_size_bytes_count 4')
})

test('label values are escaped', async () => {
  const metrics = new Metrics()
  metrics.counterFamily('piko_x_total', 'X.', ['node_id']).withLabels('a"b\\c').inc()
  expect(await metrics.text()).toContain('node_id="a\\"b\\\\c"')
})

test('process metrics include event loop utilization and the heap limit', async () => {
  const lines = (await new Metrics().withProcessMetrics().text()).split('\n')
  const valueOf = (name: string) =>
    Number(lines.find((line) => line.startsWith(`${name} `))?.split(' ')[1])
  expect(valueOf('piko_event_loop_busy_seconds_total')).toBeGreaterThan(0)
  expect(valueOf('piko_heap_limit_bytes')).toBeGreaterThan(valueOf('nodejs_heap_size_used_bytes'))
})

test('Piko components in the same process share the process metric collectors', () => {
  new Metrics().withProcessMetrics()
  const observe = vi.spyOn(PerformanceObserver.prototype, 'observe')
  onTestFinished(() => observe.mockRestore())
  new Metrics().withProcessMetrics()
  expect(observe).not.toHaveBeenCalled()
})

test('a scraper that accepts OpenMetrics gets trace exemplars on latency buckets', async () => {
  const metrics = new Metrics().withProcessMetrics()
  metrics.counter('piko_things_total', 'Things.').inc(3)
  const latency = metrics.histogramFamily('piko_seconds', 'Latency.', {
    labelNames: [],
    bounds: [1, 2],
  })
  latency.withLabels().observe(0.5)
  latency.withLabels().observe(1.5, 'abc')
  const accept = 'application/openmetrics-text;version=1.0.0;q=0.5,text/plain;q=0.3'
  const before = await metrics.exposition(accept)
  expect(before.contentType).toMatch(/^text\/plain/)
  const { contentType, text } = await metrics.withExemplars().exposition(accept)
  expect(contentType).toMatch(/^application\/openmetrics-text/)
  expect(text).toMatch(/^piko_seconds_bucket\{le="1"\} 1$/m)
  expect(text).toMatch(/^piko_seconds_bucket\{le="2"\} 2 # \{trace_id="abc"\} 1\.5 [\d.]+$/m)
  expect(text).toContain('# TYPE piko_things counter\npiko_things_total 3\n')
  expect(text).toMatch(/\n# EOF\n$/)
  const plain = await metrics.exposition('text/plain')
  expect(plain.text).toContain('# TYPE piko_things_total counter\npiko_things_total 3')
  expect(plain.text).toMatch(/^process_cpu_seconds_total /m)
})
