import { DEFAULT_SESSION_CONFIG } from '#core/yamux/config.ts'
import { StreamSet } from '#core/yamux/stream-set.ts'
import type { Benchmark } from './benchmark.ts'

/** Creates a benchmark that looks up open streams by ID, cycling through all of them. */
function lookup(streams: number): Benchmark {
  return {
    name: `find one of ${streams} streams`,
    run(count) {
      const config = { ...DEFAULT_SESSION_CONFIG, role: 'server', acceptStreams: false } as const
      const set = new StreamSet(config, { appendControlFrame: () => {}, data: () => {} }, 0)
      const ids = Array.from({ length: streams }, () => set.open().id)
      let sum = 0
      for (let done = 0; done < count; done += 1) {
        sum += set.get(ids[done % streams] as number)?.id ?? Number.NaN
      }
      return sum
    },
  }
}

export const benchmarks: readonly Benchmark[] = [lookup(32), lookup(1_000)]
