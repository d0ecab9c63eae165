import { BenchError } from './bench-error.ts'

/** A number of workers, and the cores on which it is measured. */
export interface Plan {
  readonly workers: number
  readonly node: readonly number[]
  /** For the agent, the service and the load. */
  readonly others: readonly number[]
  /** The others have to use cores of the node. */
  readonly isShared: boolean
}

/**
 * Divides the cores for each number of workers; by default the powers of two up to half of the
 * cores, and at least two. Throws a BenchError when the machine cannot measure a number.
 *
 *     8 cores, 2 workers:   node 0 1   others 2 3 4 5 6 7
 *     2 cores, 2 workers:   node 0 1   others 0 1
 */
export function planOf(cores: readonly number[], wanted?: readonly number[]): Plan[] {
  if (cores.length < 2) throw new BenchError('the benchmark needs two processor cores')
  return (wanted ?? powersOfTwo(Math.max(2, cores.length / 2))).map((workers) => {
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
