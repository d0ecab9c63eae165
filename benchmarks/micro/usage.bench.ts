import { UsageMeter } from '#server/features/usage/usage-meter.ts'
import type { Benchmark } from './benchmark.ts'

/** Measures usage metering for requests that cycle through 64 endpoints. */
const usage: Benchmark = {
  name: 'count the usage of a request',
  run(count) {
    const meter = new UsageMeter()
    const requests = Array.from({ length: 64 }, (_, i) => ({ endpointId: `endpoint-${i}` }))
    for (let done = 0; done < count; done += 1) {
      const request = requests[done & 63] as { endpointId: string }
      const durationMs = (done & 4_095) / 1_000
      meter.finished(
        { request: request, attempts: 1 },
        { requestBytes: 120, responseBytes: 100, durationMs },
      )
    }
    return meter.read().tenants.length
  },
}

export const benchmarks: readonly Benchmark[] = [usage]
