import { expect, test } from 'vitest'
import { MergedMetrics, type MetricValues } from './merged-metrics.ts'
import { Metrics } from './metrics.ts'

function processOf(requests: number, seconds: number): Metrics {
  const metrics = new Metrics()
  metrics.counterFamily('requests_total', 'Requests.', ['status']).withLabels('200').inc(requests)
  metrics.gauge('open', 'Open now.', () => requests)
  metrics.gauge('expiry', 'The same everywhere.', () => 7, 'first')
  const options = { labelNames: [], bounds: [0.1, 1] }
  metrics.histogramFamily('seconds', 'Durations.', options).withLabels().observe(seconds)
  return metrics
}

async function textOf(main: Metrics): Promise<string[]> {
  return (await main.exposition()).text.split('\n').filter((line) => /^[a-z]/.test(line))
}

test('MergedMetrics: counters are summed across processes, but gauges common to all processes are not', async () => {
  const others = new Map<string, MetricValues>([
    ['w1', await processOf(2, 0.05).values()],
    ['w2', await processOf(3, 0.5).values()],
  ])
  const main = processOf(0, 5).withProcesses(new MergedMetrics(async () => others))
  expect(await textOf(main)).toEqual([
    'requests_total{status="200"} 5',
    'open 5',
    'expiry 7',
    'seconds_bucket{le="0.1"} 1',
    'seconds_bucket{le="1"} 2',
    'seconds_bucket{le="+Inf"} 3',
    'seconds_sum 5.55',
    'seconds_count 3',
  ])
})

test("MergedMetrics: a process's counts are kept after it exits", async () => {
  const others = new Map([['w1', await processOf(2, 0.05).values()]])
  const merged = new MergedMetrics(async () => new Map(others))
  const main = processOf(1, 0.05).withProcesses(merged)
  await textOf(main)
  others.clear()
  merged.onProcessExited('w1')
  const lines = await textOf(main)
  expect(lines).toContain('requests_total{status="200"} 3')
  expect(lines).toContain('open 1')
})

test('MergedMetrics: obsolete series of an exited process are dropped permanently', async () => {
  const nodeIds = new Set(['n2', 'n3'])
  const worker = new Metrics()
  const family = worker.counterFamily('relayed_total', 'Relayed.', ['node_id'])
  for (const id of nodeIds) family.withLabels(id).inc()
  const others = new Map([['w1', await worker.values()]])
  const merged = new MergedMetrics(
    async () => others,
    ({ node_id: id }) => !nodeIds.has(id),
  )
  const main = new Metrics().withProcesses(merged)
  await merged.update()
  others.clear()
  merged.onProcessExited('w1')
  nodeIds.delete('n2')
  expect(await textOf(main)).toEqual(['relayed_total{node_id="n3"} 1'])
  nodeIds.add('n2')
  expect(await textOf(main)).toEqual(['relayed_total{node_id="n3"} 1'])
})

test('MergedMetrics: the last known values are used for a process that does not respond', async () => {
  const others = new Map([['w1', await processOf(2, 0.05).values()]])
  const main = processOf(1, 0.05).withProcesses(new MergedMetrics(async () => new Map(others)))
  const before = await textOf(main)
  others.clear()
  expect(await textOf(main)).toEqual(before)
})

test('MergedMetrics: limits and utilization come from the most loaded process', async () => {
  const load = { main: 1, worker: 9 }
  const loaded = (name: keyof typeof load) => {
    const metrics = new Metrics()
    metrics.gauge('process_open_fds', 'Open.', () => load[name])
    metrics.gauge('process_max_fds', 'The limit.', () => 20)
    metrics.counterFunc('piko_event_loop_busy_seconds_total', 'Busy.', () => load[name])
    return metrics
  }
  const read = async () => new Map([['w1', await loaded('worker').values()]])
  const main = loaded('main').withProcesses(new MergedMetrics(read))
  const values = async () => (await textOf(main)).map((line) => Number(line.split(' ')[1]))
  expect(await values()).toEqual([9, 20, 9])
  Object.assign(load, { main: 5, worker: 10 })
  expect(await values()).toEqual([10, 20, 13])
})

test('MergedMetrics: exemplars from other processes are included', async () => {
  const worker = new Metrics()
  const options = { labelNames: [], bounds: [0.1, 1] }
  worker.histogramFamily('seconds', 'Durations.', options).withLabels().observe(0.05, 'abc')
  const others = new Map([['w1', await worker.values()]])
  const main = processOf(0, 0.05).withProcesses(new MergedMetrics(async () => others))
  const { text } = await main.withExemplars().exposition('application/openmetrics-text')
  expect(text).toContain('seconds_bucket{le="0.1"} 2 # {trace_id="abc"} 0.05')
})
