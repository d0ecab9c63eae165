import { readFileSync, readdirSync, writeFileSync } from 'node:fs'

/** Linux reports processor time in hundredths of a second. */
const TICK_US = 10_000

/** The processes and all their descendants, such as workers of nginx, by pid. */
export function withDescendants(pids: readonly number[]): number[] {
  const found = new Set(pids)
  const parents = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map((name) => [Number(name), parentOf(Number(name))] as const)
  // Repeated until no more are found, because a child may have a lower pid than its parent.
  for (let before = -1; before !== found.size;) {
    before = found.size
    for (const [pid, parent] of parents) if (found.has(parent)) found.add(pid)
  }
  return [...found]
}

/** The user and system time of all threads of the processes since their start. */
export function cpuUs(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => {
    const fields = statFields(pid)
    return sum + (Number(fields[11]) + Number(fields[12])) * TICK_US
  }, 0)
}

/** The user and system time of the children of this process that have ended. */
export function endedChildrenCpuUs(): number {
  const fields = statFields(process.pid)
  return (Number(fields[13]) + Number(fields[14])) * TICK_US
}

/** The highest resident memory of a single process since `resetPeak`, in bytes. */
export function peakRssBytes(pids: readonly number[]): number {
  return Math.max(0, ...pids.map((pid) => statusBytes(pid, 'VmHWM')))
}

/** The current resident memory, in bytes. */
export function rssBytes(pid: number): number {
  return statusBytes(pid, 'VmRSS')
}

/** Resets the peak to the current resident memory. */
export function resetPeak(pids: readonly number[]): void {
  for (const pid of pids) {
    try {
      writeFileSync(`/proc/${pid}/clear_refs`, '5')
    } catch {
      // Not permitted for a process of another user: its peak is then that of its whole life.
    }
  }
}

/**
 * Watches this process and its descendants. The result returns the largest share of the time since
 * then for which one of their threads was ready to run and had no processor.
 */
export function watchWaiting(): () => number {
  const pids = withDescendants([process.pid])
  const [before, startMs] = [new Map(pids.flatMap(waitedMsByThread)), performance.now()]
  return () => {
    const waits = pids.flatMap(waitedMsByThread).map(([id, ms]) => ms - (before.get(id) ?? 0))
    return Math.max(0, ...waits) / (performance.now() - startMs)
  }
}

/** The second field of `schedstat` is the time on a run queue, in nanoseconds. */
function waitedMsByThread(pid: number): [string, number][] {
  try {
    return readdirSync(`/proc/${pid}/task`).map((id) => {
      const fields = readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8').split(' ')
      return [id, Number(fields[1]) / 1e6]
    })
  } catch {
    return [] // It has ended meanwhile.
  }
}

function statusBytes(pid: number, field: string): number {
  const match = new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(
    readFileSync(`/proc/${pid}/status`, 'utf8'),
  )
  return Number(match?.[1] ?? 0) * 1_024
}

function parentOf(pid: number): number {
  try {
    return Number(statFields(pid)[1])
  } catch {
    return 0 // It has ended meanwhile.
  }
}

/**
 * The fields of /proc/pid/stat (proc(5)) from the state on. The name before it may contain blanks
 * and brackets.
 */
function statFields(pid: number): string[] {
  const line = readFileSync(`/proc/${pid}/stat`, 'utf8')
  return line.slice(line.lastIndexOf(')') + 2).split(' ')
}
