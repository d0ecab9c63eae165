import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'

/** The unit of the CPU times in /proc. */
const TICKS_PER_SECOND = 100

/** What a storm test has used since it began. */
export interface StormUsage {
  readonly atMs: number
  /** By kind of process. */
  readonly cpuSeconds: Readonly<Record<string, number>>
  /** The connections that agents have opened to the load balancers. */
  readonly dials: number
}

/** Returns the total CPU time of the processes that are still running, or 0 without /proc. */
export function readCpuSeconds(pids: readonly (number | undefined)[]): number {
  const ticks = pids.map((pid) => {
    try {
      const fields = readFileSync(`/proc/${pid}/stat`, 'utf8').split(') ')[1]?.split(' ') ?? []
      return Number(fields[11]) + Number(fields[12])
    } catch {
      return 0
    }
  })
  return ticks.reduce((sum, count) => sum + count, 0) / TICKS_PER_SECOND
}

/**
 * Splits the time between two samples into CPU work and waiting. On an otherwise idle machine with
 * fewer cores than processes, the waiting is pacing and backoff.
 */
export function describeUsage(before: StormUsage, after: StormUsage, newTunnels: number): string {
  const used = Object.entries(after.cpuSeconds).map(([kind, total]) => {
    return { kind, seconds: total - before.cpuSeconds[kind] }
  })
  const cores = availableParallelism()
  const busySeconds = used.reduce((sum, { seconds }) => sum + seconds, 0) / cores
  const waitingSeconds = Math.max(0, (after.atMs - before.atMs) / 1_000 - busySeconds)
  const split = used.map(({ kind, seconds }) => `${kind} ${seconds.toFixed(1)} s`).join(', ')
  return (
    `${busySeconds.toFixed(1)} s of work on ${cores} cores (CPU: ${split}), ` +
    `${waitingSeconds.toFixed(1)} s of waiting, ` +
    `${after.dials - before.dials} dials for ${newTunnels} tunnels`
  )
}
