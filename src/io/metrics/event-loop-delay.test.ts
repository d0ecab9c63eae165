import { Registry } from 'prom-client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { replaceDelayGauges, startSampling } from './event-loop-delay.ts'

function startSampler() {
  const start = vi.fn(startSampling)
  const { mock } = start
  const registry = new Registry()
  replaceDelayGauges(registry, start)
  const getHistogram = () => mock.results.at(-1).value
  onTestFinished(() => getHistogram().disable())
  return {
    getHistogram,
    getIntervals: () => mock.calls.flat(),
    nextSample: async () => {
      const { count } = getHistogram()
      await expect.poll(() => getHistogram().count, { timeout: 20_000 }).toBeGreaterThan(count)
    },
    scrape: async () => {
      const metrics = await registry.getMetricsAsJSON()
      return Object.fromEntries(metrics.map((m) => [m.name.split('_')[3], m.values[0].value]))
    },
  }
}

test('a process samples once a second until its first scrape, and then every 10 ms', async () => {
  const { getHistogram, getIntervals, scrape } = startSampler()
  const firstHistogram = getHistogram()
  expect(getIntervals()).toEqual([1_000])
  await scrape()
  await scrape()
  expect(getIntervals()).toEqual([1_000, 10])
  // `disable` returns whether the timer was still running.
  expect(firstHistogram.disable()).toBe(false)
})

test('a scrape without samples reports no delay', async () => {
  const { stddev, ...delays } = await startSampler().scrape()
  expect(stddev).toBe(0)
  expect(delays).toEqual({ min: 0.01, max: 0.01, mean: 0.01, p50: 0.01, p90: 0.01, p99: 0.01 })
})

test(
  'the first scrape does not report the longer interval as a delay',
  { tags: 'slow' },
  async () => {
    const { getHistogram, nextSample, scrape } = startSampler()
    await nextSample()
    const lateSeconds = getHistogram().max / 1e9 - 1
    expect((await scrape()).max).toBeCloseTo(0.01 + lateSeconds, 2)
  },
)

test('a stall appears in the next scrape only', async () => {
  const { nextSample, scrape } = startSampler()
  await scrape()
  await nextSample()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100)
  await nextSample()
  expect((await scrape()).max).toBeGreaterThan(0.099)
  expect((await scrape()).max).toBe(0.01)
})
