import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { BenchError } from './bench-error.ts'

const PROBE = fileURLToPath(new URL('allocation-probe.cjs', import.meta.url))
const PROBE_TIMEOUT_MS = 30_000
const POLL_INTERVAL_MS = 5

interface ProbeState {
  readonly isCounting: boolean
  readonly bytes: number
  /** The bytes that reached the old generation, where only a full GC frees them. */
  readonly oldBytes: number
}

/**
 * Measures JavaScript heap allocation in Node processes that were started with `nodeFlags` and
 * `env`. Memory outside the heap, such as the contents of buffers, is not counted.
 */
export class AllocationMeter {
  readonly nodeFlags: readonly string[] = ['--require', PROBE]
  readonly env: Readonly<Record<string, string>>
  private readonly directory: string

  /** `directory` holds one state file per process. */
  constructor(directory: string) {
    this.directory = directory
    this.env = { ALLOCATION_PROBE_DIR: directory }
  }

  /**
   * Runs `load` and returns the bytes per request of each process that has loaded the probe. If no
   * process has, returns undefined without running `load`.
   */
  async bytesPerRequest(
    pids: readonly number[],
    load: () => Promise<{ readonly requests: number }>,
    counter: 'bytes' | 'oldBytes' = 'bytes',
  ): Promise<number[] | undefined> {
    const probedPids = pids.filter((pid) => existsSync(this.statePath(pid)))
    if (probedPids.length === 0) return undefined
    await Promise.all(probedPids.map(async (pid) => this.setCounting(pid, true)))
    const { requests } = await load()
    const states = await Promise.all(probedPids.map(async (pid) => this.setCounting(pid, false)))
    return states.map((state) => state[counter] / requests)
  }

  private async setCounting(pid: number, isCounting: boolean): Promise<ProbeState> {
    process.kill(pid, 'SIGUSR2')
    const deadline = performance.now() + PROBE_TIMEOUT_MS
    while (performance.now() < deadline) {
      await delay(POLL_INTERVAL_MS)
      const state = JSON.parse(readFileSync(this.statePath(pid), 'utf8')) as ProbeState
      if (state.isCounting === isCounting) return state
    }
    throw new BenchError(`the allocation probe in process ${pid} does not respond`)
  }

  private statePath(pid: number): string {
    return join(this.directory, `${pid}.allocation`)
  }
}
