import { availableParallelism } from 'node:os'
import {
  defineField,
  type Field,
  type FieldOptions,
  type FieldKind,
} from '../config/schema/field.ts'
import { BUFFER_FRACTION, getMemoryLimit } from '../memory/memory-limit.ts'
import { readFileOrEmpty } from '../memory/cgroup.ts'

const WORKER_COUNT_MAX = 256

/** The memory of one process under load, without its connections. See docs/manage/sizing.md. */
const PROCESS_MEMORY_BYTES = 180_000_000

/** The internal value that represents `auto`. */
const AUTO = 0

/** Defines the `workers` setting. 1 means that everything runs in the primary process. */
export function workerCountField(
  options: FieldOptions<number> & { readonly default: number },
): Field<number> {
  const kind: FieldKind<number> = {
    type: 'integer',
    allowed: `an integer from 1 to ${WORKER_COUNT_MAX}, or auto`,
    empty: 1,
    json: {
      anyOf: [{ type: 'integer', minimum: 1, maximum: WORKER_COUNT_MAX }, { const: 'auto' }],
    },
    parse(text, name) {
      if (text.toLowerCase() === 'auto') return { value: AUTO }
      const value = /^\d+$/.test(text) ? Number(text) : Number.NaN
      if (value >= 1 && value <= WORKER_COUNT_MAX) return { value }
      return { refused: `${name} must be an integer from 1 to ${WORKER_COUNT_MAX}, or auto` }
    },
    format: (value) => (value === AUTO ? 'auto' : value),
  }
  return defineField(kind, options)
}

/** Resolves the setting to a number of workers. `auto` uses as many as cores and memory allow. */
export function resolveWorkerCount(setting: number): number {
  if (setting !== AUTO) return setting
  const cores = usableCores(availableParallelism(), readCpuQuota())
  return Math.min(cores, maxWorkersForMemory(getMemoryLimit()))
}

/**
 * Resolves a node's setting, or returns undefined if the platform cannot run that many workers. A
 * node's workers relay through Unix sockets, which Node.js does not offer on Windows.
 */
export function resolveNodeWorkerCount(setting: number, platform: string): number | undefined {
  if (platform !== 'win32') return resolveWorkerCount(setting)
  return setting === AUTO || setting === 1 ? 1 : undefined
}

/**
 * Returns how many workers fit in `memoryBytes`, after reserving memory for stream buffers and the
 * primary process.
 */
export function maxWorkersForMemory(memoryBytes: number): number {
  return Math.max(1, Math.floor((memoryBytes * (1 - BUFFER_FRACTION)) / PROCESS_MEMORY_BYTES) - 1)
}

/** Caps `cores` at `quota`, the cgroup CPU limit in cores, which is undefined if unlimited. */
export function usableCores(cores: number, quota: number | undefined): number {
  return Math.max(1, Math.min(cores, Math.ceil(quota ?? cores), WORKER_COUNT_MAX))
}

/** Reads the CPU limit, in cores, from the cgroup v2 or v1 files mounted in a container. */
function readCpuQuota(): number | undefined {
  return (
    parseCpuMax(readFileOrEmpty('/sys/fs/cgroup/cpu.max')) ??
    parseCpuMax(
      `${readFileOrEmpty('/sys/fs/cgroup/cpu/cpu.cfs_quota_us')} ` +
        readFileOrEmpty('/sys/fs/cgroup/cpu/cpu.cfs_period_us'),
    )
  )
}

/** Parses a quota and period, such as `150000 100000`, as cores. `max` or -1 means no limit. */
export function parseCpuMax(text: string): number | undefined {
  const [quota = Number.NaN, period = Number.NaN] = text.split(/\s+/).map(Number)
  return quota > 0 && period > 0 ? quota / period : undefined
}
