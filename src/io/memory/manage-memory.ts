import { totalmem } from 'node:os'
import { setDefaultHighWaterMark } from 'node:stream'
import { getHeapStatistics, setFlagsFromString } from 'node:v8'
import type { Metrics } from '../metrics/metrics.ts'
import type { YoungGenerationGc } from '../net/loop/young-generation-gc.ts'
import { readMemoryCgroup, readNumber } from './cgroup.ts'
import { loadLibc } from './libc.ts'
import { getMemoryLimit, getWorkerCount } from './memory-limit.ts'
import type { MemorySample, ProcessMemory } from './process-memory.ts'
import { SocketBuffers } from './socket-buffers.ts'

/** What a socket buffers in each direction, unseen by the budget. Node 22 raised it to 64 KiB. */
const SOCKET_BUFFER_BYTES = 16 * 1024

/** How often the limit is read again, because a running pod can be resized. */
const LIMIT_TTL_MS = 5_000

/**
 * The least memory for V8's Maglev compiler. It takes up all functions of the request path at once,
 * at their 500th call, and those 15 MiB can get a smaller process killed.
 */
const MAGLEV_BYTES_MIN = 128 * 1024 * 1024

export interface MemoryOptions {
  readonly gc: YoungGenerationGc
  readonly metrics?: Metrics
  /** Set in a primary that is itself one of this many workers, as an agent's is. */
  readonly workerCount?: number | undefined
}

/** Measures and tunes the whole process. For Piko's own programs only: the SDK must not do this. */
export function manageMemory(memory: ProcessMemory, options: MemoryOptions): void {
  const { gc, metrics, workerCount = getWorkerCount() } = options
  setDefaultHighWaterMark(false, SOCKET_BUFFER_BYTES)
  if (memory.limitBytes < MAGLEV_BYTES_MIN) setFlagsFromString('--no-maglev')
  const libc = loadLibc()
  memory.sockets = libc && new SocketBuffers(libc, memory)
  memory.runtime = {
    measure: createMeter(workerCount),
    reclaim() {
      gc.collectAll()
      libc?.trimHeap()
      return libc !== undefined
    },
  }
  // The gauges of all processes are summed, so only the primary reports the sockets, all of them.
  const socketFactor = getWorkerCount() === 0 ? workerCount || 1 : 0
  metrics?.gauge(
    'piko_memory_used_bytes',
    'Private memory, plus socket buffers if they count against the limit.',
    () => Math.round(memory.usedBytes + (socketFactor - 1) * memory.socketBytes),
  )
  metrics?.gauge(
    'piko_memory_limit_bytes',
    "The container's memory limit, or else the machine's memory.",
    () => getMemoryLimit(),
    'max',
  )
}

function createMeter(workerCount: number): () => MemorySample {
  const machineBytes = totalmem()
  let cgroup = readMemoryCgroup()
  let limit = { bytes: getMemoryLimit(cgroup, workerCount), readAtMs: performance.now() }
  let socketBytes = 0
  return () => {
    if (performance.now() - limit.readAtMs >= LIMIT_TTL_MS) {
      cgroup = readMemoryCgroup() ?? cgroup
      limit = { bytes: getMemoryLimit(cgroup, workerCount), readAtMs: performance.now() }
    }
    // Without a limit, the cgroup may hold a whole login session, and no socket causes a kill.
    if (cgroup === undefined || cgroup.limitBytes >= machineBytes) socketBytes = 0
    else socketBytes = cgroup.readSocketBytes() ?? socketBytes
    const heap = getHeapStatistics()
    return {
      limitBytes: limit.bytes,
      privateBytes: readPrivateBytes() ?? heap.total_heap_size + heap.external_memory,
      socketBytes: socketBytes / (workerCount || 1),
      heapUsage: heap.used_heap_size / heap.heap_size_limit,
    }
  }
}

/** On Linux, this excludes the program's code, which the kernel can reclaim and workers share. */
function readPrivateBytes(): number | undefined {
  const kib = readNumber('/proc/self/status', /^RssAnon:\s*(\d+)/m)
  try {
    return kib ? kib * 1024 : process.memoryUsage.rss()
  } catch {
    // The process is out of file descriptors, or has no /proc.
    return undefined
  }
}
