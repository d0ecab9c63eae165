import { performance } from 'node:perf_hooks'
import { getHeapStatistics } from 'node:v8'
import { buildInfo } from '../../../build-info.ts'

/** The load of the event loop is that of the last complete window and of the time since. */
const LOAD_WINDOW_MS = 5_000

/** The build of the process, its age, its load and its memory. */
export class NodeVitals {
  private previous = performance.eventLoopUtilization()
  private last = this.previous

  constructor() {
    setInterval(() => {
      this.previous = this.last
      this.last = performance.eventLoopUtilization()
    }, LOAD_WINDOW_MS).unref()
  }

  read() {
    const { version, commit } = buildInfo()
    const { rss, heapUsed } = process.memoryUsage()
    const { utilization } = performance.eventLoopUtilization(this.previous)
    return {
      version,
      ...(commit !== undefined && { commit }),
      node_version: process.version,
      started_at: new Date(performance.timeOrigin).toISOString(),
      event_loop_busy: Math.round(utilization * 1_000) / 1_000,
      memory_bytes: rss,
      heap_bytes: heapUsed,
      heap_limit_bytes: getHeapStatistics().heap_size_limit,
    }
  }
}
