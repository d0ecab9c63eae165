import { availableParallelism, cpus } from 'node:os'
import { spawnSync } from 'node:child_process'
import { BenchError } from './bench-error.ts'

/**
 * The assignment of processor cores. The measured processes have a core for themselves, so that the
 * load and the origin do not use its time or its cache.
 *
 *     core 0   nginx hops, piko server, piko agent, the peer
 *     core 1   wrk, origin, this program
 */
export const CORE = { proxies: 0, load: 1 } as const

/** Pins this process, and processes that it starts unpinned, to the core of the load. */
export function pinToLoadCore(): void {
  if (availableParallelism() < 2) throw new BenchError('the benchmark needs two processor cores')
  pinTo([CORE.load])
}

/** Pins this process, and processes that it starts unpinned, to some cores. */
export function pinTo(cores: readonly number[]): void {
  const { status, stderr } = spawnSync('taskset', ['-acp', cores.join(','), `${process.pid}`])
  if (status !== 0) throw new BenchError(`cannot choose processor cores: ${String(stderr)}`)
}

/** The numbers of all cores, for programs that are not pinned. */
export function allCores(): number[] {
  return cpus().map((_, core) => core)
}
