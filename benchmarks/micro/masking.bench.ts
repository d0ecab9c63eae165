import { applyMask } from '#io/websocket/mask.ts'
import type { Benchmark } from './benchmark.ts'

const MASK = 0x37_fa_21_3d

/**
 * Creates a benchmark that applies a WebSocket mask to a payload starting `offset` bytes past a
 * word boundary.
 */
function createMaskBenchmark(name: string, payloadBytes: number, offset: number): Benchmark {
  const payload = Buffer.alloc(payloadBytes + offset, 1).subarray(offset)
  return {
    name,
    run(count) {
      let mask = MASK
      for (let done = 0; done < count; done += 1) mask = applyMask(payload, mask)
      return mask
    },
  }
}

export const benchmarks: readonly Benchmark[] = [
  createMaskBenchmark('mask 300 B', 300, 0),
  createMaskBenchmark('mask 64 KiB', 65_536, 0),
  createMaskBenchmark('mask 64 KiB at an odd address', 65_536, 3),
]
