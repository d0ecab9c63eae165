import { readFileSync, readdirSync, writeFileSync } from 'node:fs'

/** The length of a clock tick. Linux reports CPU time in ticks of 10 ms. */
const TICK_US = 10_000

/** Returns the given PIDs and those of all their descendants, such as nginx workers. */
export function withDescendants(pids: readonly number[]): number[] {
  const allPids = new Set(pids)
  const parents = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((name) => [Number(name), readParentPid(Number(name))] as const)
  // Repeat until the set stops growing, because a child can have a lower PID than its parent.
  for (let previousSize = -1; previousSize !== allPids.size;) {
    previousSize = allPids.size
    for (const [pid, parent] of parents) if (allPids.has(parent)) allPids.add(pid)
  }
  return [...allPids]
}

/**
 * Returns the total CPU time (user and system, all threads) that the processes have used since they
 * started.
 */
export function cpuUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const fields = statFields(pid)
    return sum + (Number(fields[11]) + Number(fields[12])) * TICK_US
  }, 0)
}

/** Returns the CPU time (user and system) used by this process's children that have exited. */
export function exitedChildrenCpuUs(): number {
  const fields = statFields(process.pid)
  return (Number(fields[13]) + Number(fields[14])) * TICK_US
}

/** Returns the highest peak RSS among the processes since `resetPeak`, in bytes. */
export function peakRssBytes(pids: readonly number[]): number {
  return Math.max(0, ...pids.map((pid) => statusBytes(pid, 'VmHWM')))
}

/** Returns the current RSS of a process, in bytes. */
export function rssBytes(pid: number): number {
  return statusBytes(pid, 'VmRSS')
}

/** Resets each process's peak RSS to its current RSS. */
export function resetPeak(pids: readonly number[]): void {
  for (const pid of pids) {
    try {
      writeFileSync(`/proc/${pid}/clear_refs`, '5')
    } catch {
      // Not permitted for another user's process. Its peak RSS then covers its whole lifetime.
    }
  }
}

/**
 * Starts measuring CPU contention for this process and its descendants. The returned function gives
 * the largest fraction of the elapsed time that any thread spent runnable but waiting for a CPU.
 */
export function trackCpuWait(): () => number {
  const pids = withDescendants([process.pid])
  const [before, startMs] = [new Map(pids.flatMap(readCpuWaitMsByThread)), performance.now()]
  return () => {
    const waits = pids.flatMap(readCpuWaitMsByThread).map(([id, ms]) => ms - (before.get(id) ?? 0))
    return Math.max(0, ...waits) / (performance.now() - startMs)
  }
}

/**
 * Returns each thread's run queue wait time. The second field of `schedstat` holds it in
 * nanoseconds.
 */
function readCpuWaitMsByThread(pid: number): [string, number][] {
  try {
    return readdirSync(`/proc/${pid}/task`).map((id) => {
      const fields = readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ')
      return [id, Number(fields[1]) / 1e6]
    })
  } catch {
    return [] // The process has already exited.
  }
}

function statusBytes(pid: number, field: string): number {
  const match = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(
    readFileSync(`/proc/${pid}/status`, 'utf8'),
  )
  return Number(match?.[1] ?? 0) * 1_024
}

function readParentPid(pid: number): number {
  try {
    return Number(statFields(pid)[1])
  } catch {
    return 0 // The process has already exited.
  }
}

/**
 * Returns the fields of /proc/pid/stat (see proc(5)), starting at `state`. The command name before
 * it is skipped, because it may contain spaces and parentheses.
 */
function statFields(pid: number): string[] {
  const line = readFileSync(`/proc/${pid}/stat`, 'utf8')
  return line.slice(line.lastIndexOf(')') + 2).split(' ')
}
