import { BenchError } from './bench-error.ts'

/**
 * A worker count to benchmark, and the CPU cores assigned to the node and to the other processes.
 */
export interface Plan {
  readonly workers: number
  readonly node: readonly number[]
  /** The CPU cores for the agent, the service and the load generator. */
  readonly others: readonly number[]
  /** True if the node has to share its CPU cores with the other processes. */
  readonly isShared: boolean
}

/**
 * Assigns CPU cores for each worker count. The default counts are the powers of two up to half the
 * number of cores, and always include 1 and 2. Throws a BenchError if a count is invalid or the
 * machine has too few cores.
 *
 *     8 cores, 2 workers:   node 0 1   others 2 3 4 5 6 7
 *     2 cores, 2 workers:   node 0 1   others 0 1
 */
export function buildPlans(cores: readonly number[], workerCounts?: readonly number[]): Plan[] {
  if (cores.length < 2) throw new BenchError('the benchmark needs two processor cores')
  return (workerCounts ?? powersOfTwo(Math.max(2, cores.length / 2))).map((workers) => {
    if (!Number.isInteger(workers) || workers < 1 || workers > cores.length) {
      throw new BenchError(`--workers takes numbers from 1 to ${cores.length}, the cores`)
    }
    const isShared = workers === cores.length
    const others = isShared ? cores : cores.slice(workers)
    return { workers, node: cores.slice(0, workers), others, isShared }
  })
}

function powersOfTwo(max: number): number[] {
  return Array.from({ length: Math.floor(Math.log2(max)) + 1 }, (_, exponent) => 2 ** exponent)
}
