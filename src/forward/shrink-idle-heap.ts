import { setImmediate as nextTurn, setTimeout as wait } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'

const CHECK_INTERVAL_MS = 10_000
const IDLE_UTILIZATION_MAX = 0.01
/** A smaller gain is not worth the pause of a full GC. */
const GROWTH_BYTES_MIN = 16 * 1024 * 1024

/**
 * Returns unused heap memory to the system whenever the process is idle. Parsing a file with 1,000
 * ports grows the heap by 40 MB, which V8 keeps. Runs until the process exits.
 */
export async function shrinkIdleHeap(): Promise<void> {
  if (!process.features.inspector) return
  for (let shrunkBytes = 0; ;) {
    const start = performance.eventLoopUtilization()
    await wait(CHECK_INTERVAL_MS, undefined, { ref: false })
    const isIdle = performance.eventLoopUtilization(start).utilization < IDLE_UTILIZATION_MAX
    if (!isIdle || getHeapStatistics().total_heap_size < shrunkBytes + GROWTH_BYTES_MIN) continue
    // A failure only leaves the heap larger.
    await collectAndShrink().catch(() => {})
    shrunkBytes = getHeapStatistics().total_heap_size
  }
}

/** Unlike `gc()`, this also shrinks the young generation. The session opens no debugger port. */
async function collectAndShrink(): Promise<void> {
  const { Session } = await import('node:inspector/promises')
  const session = new Session()
  session.connect()
  try {
    await session.post('HeapProfiler.collectGarbage')
  } finally {
    // Leave V8's callback before destroying its session.
    await nextTurn()
    session.disconnect()
  }
}
