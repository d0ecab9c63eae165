import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import { SEARCH_PATH, isInstalled } from './requirements.ts'
import { requestLoad } from './sample.ts'

const EVENT = ['-e', 'raw_syscalls:sys_enter', '-x', ',']
const ENV = { ...process.env, PATH: SEARCH_PATH }

/** Returns the reason why perf cannot count syscalls on this machine, or undefined if it can. */
export function findPerfProblem(): string | undefined {
  if (!isInstalled('perf')) return 'perf is not installed (apt-get install linux-perf)'
  const { status, stderr } = spawnSync('perf', ['stat', ...EVENT, 'true'], {
    encoding: 'utf8',
    env: ENV,
  })
  const canCount = status === 0 && /^\d+,/m.test(stderr)
  return canCount
    ? undefined
    : 'perf is not permitted to count (kernel.perf_event_paranoid, or a container)'
}

/**
 * Returns the syscalls per request for each active process. Uses a separate run, because counting
 * adds overhead.
 */
export async function syscallsPerRequest(
  contender: Contender,
  cell: RequestCell,
): Promise<readonly number[]> {
  const counters = contender.pids.map((pid) => new SyscallCounter(pid))
  const { requests } = await requestLoad(contender, cell, 1)
  const counts = await Promise.all(counters.map(async (counter) => counter.stop()))
  // Exclude the nginx master processes, which are idle.
  return counts.map((count) => count / requests).filter((perRequest) => perRequest > 0.01)
}

class SyscallCounter {
  private readonly perf
  private text = ''

  constructor(pid: number) {
    this.perf = spawn('perf', ['stat', ...EVENT, '-p', String(pid)], {
      env: ENV,
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    this.perf.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      this.text += chunk
    })
  }

  async stop(): Promise<number> {
    const closed = once(this.perf, 'close')
    this.perf.kill('SIGINT')
    await closed
    return Number(/^(\d+),/m.exec(this.text)?.[1] ?? 0)
  }
}
