/** A microbenchmark that calls one hot-path function with typical input. */
export interface Benchmark {
  readonly name: string
  /**
   * Calls the function `count` times. The return value must depend on every call, so that the JIT
   * compiler cannot optimize any call away.
   */
  run(count: number): number
}

/** The exports of a *.bench.ts file. */
export interface BenchmarkFile {
  readonly benchmarks: readonly Benchmark[]
}

/** Nanoseconds per operation of one benchmark in one round. */
export interface Timing {
  readonly name: string
  readonly ns: number
}

/**
 * The target duration of one sample: short enough to allow many rounds, but long enough to cover
 * clock resolution and garbage collection.
 */
const SAMPLE_MS = 150
const SAMPLES = 3

/** Times a benchmark. Reports the fastest of several samples, because noise can only add time. */
export function time(benchmark: Benchmark): Timing {
  const count = calibrate(benchmark)
  let bestMs = Number.POSITIVE_INFINITY
  for (let sample = 0; sample < SAMPLES; sample += 1) {
    bestMs = Math.min(bestMs, measureCpuMs(benchmark, count))
  }
  return { name: benchmark.name, ns: (bestMs / count) * 1e6 }
}

/**
 * Returns how many operations take about `SAMPLE_MS`. Calibrating also warms up the JIT compiler.
 */
function calibrate(benchmark: Benchmark): number {
  let count = 16
  for (;;) {
    const ms = measureCpuMs(benchmark, count)
    if (ms > SAMPLE_MS / 2) return Math.ceil((count * SAMPLE_MS) / ms)
    count *= 2
  }
}

/**
 * Runs a benchmark and returns the CPU time used. On a shared machine, wall-clock time would
 * include other processes.
 */
function measureCpuMs(benchmark: Benchmark, count: number): number {
  const before = process.cpuUsage()
  const result = benchmark.run(count)
  const { user, system } = process.cpuUsage(before)
  if (Number.isNaN(result)) throw new Error('a benchmark returns a number')
  return (user + system) / 1_000
}
