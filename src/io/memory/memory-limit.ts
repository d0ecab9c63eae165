import { totalmem } from 'node:os'
import { readMemoryCgroup } from './cgroup.ts'

/** Environment variable that tells a worker how many workers divide the memory. */
export const WORKER_COUNT_VARIABLE = 'PIKO_WORKER_COUNT'

/**
 * The default fraction of the memory limit that is reserved for stream buffers. The rest is left
 * for the processes themselves and their connections.
 */
export const BUFFER_FRACTION = 1 / 4

/** The primary process carries no traffic, so it gets this fraction of a worker's memory. */
const PRIMARY_WEIGHT = 1 / 2

/** Returns the container's memory limit in bytes, or 0 if it has none. */
export function getContainerLimit(cgroup = readMemoryCgroup()): number {
  // Node's figure is only a fallback: it ignores parents, and takes a reservation for a limit.
  const limitBytes = cgroup?.limitBytes ?? process.constrainedMemory()
  return limitBytes < totalmem() ? limitBytes : 0
}

/** Returns the container's limit or the machine's memory, in bytes. A worker gets its part. */
export function getMemoryLimit(
  cgroup = readMemoryCgroup(),
  workerCount = getWorkerCount(),
): number {
  const sharedBytes = getContainerLimit(cgroup) || totalmem()
  return workerCount === 0 ? sharedBytes : Math.floor(sharedBytes / (workerCount + PRIMARY_WEIGHT))
}

/** Returns 0 in a process that is not a worker. */
export function getWorkerCount(): number {
  return Number(process.env[WORKER_COUNT_VARIABLE]) || 0
}
