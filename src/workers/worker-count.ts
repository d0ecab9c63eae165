import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { defineField, type Field, type FieldOptions, type Kind } from '../config/schema/field.ts'
import { BUFFER_SHARE, containerMemory } from './container-memory.ts'

const COUNT_MAX = 256

/** The memory of a process under load (docs/manage/sizing.md). */
const PROCESS_BYTES = 130_000_000

/** The value of `auto`. */
const AUTO = 0

/** The number of worker processes: 1 is none beside the node itself. */
export function workerCountField(
  options: FieldOptions<number> & { readonly default: number },
): Field<number> {
  const kind: Kind<number> = {
    type: 'integer',
    allowed: `a whole number from 1 to ${COUNT_MAX}, or auto`,
    empty: 1,
    json: {
      anyOf: [{ type: 'integer', minimum: 1, maximum: COUNT_MAX }, { const: 'auto' }],
    },
    parse(text, name) {
      if (text === 'auto') return { value: AUTO }
      const value = /^\d+$/.test(text) ? Number(text) : Number.NaN
      if (value >= 1 && value <= COUNT_MAX) return { value }
      return { refused: `${name} is not a whole number from 1 to ${COUNT_MAX}, or auto` }
    },
    format: (value) => (value === AUTO ? 'auto' : value),
  }
  return defineField(kind, options)
}

/** The number of workers for the setting: `auto` takes as many as have a core and memory. */
export function workerCount(setting: number): number {
  if (setting !== AUTO) return setting
  const cores = usableCores(availableParallelism(), cpuQuota())
  return Math.min(cores, workersWithin(containerMemory()))
}

/** How many workers fit into the memory, beside the buffers and the process that starts them. */
export function workersWithin(memoryBytes: number): number {
  return Math.max(1, Math.floor((memoryBytes * (1 - BUFFER_SHARE)) / PROCESS_BYTES) - 1)
}

/** `quota`: the cores whose time the control group may use; undefined without a limit. */
export function usableCores(cores: number, quota: number | undefined): number {
  return Math.max(1, Math.min(cores, Math.ceil(quota ?? cores), COUNT_MAX))
}

/** The limit of the control group of version 2 or 1, which containers see at these paths. */
function cpuQuota(): number | undefined {
  return (
    parseCpuMax(textOf('/sys/fs/cgroup/cpu.max')) ??
    parseCpuMax(
      `${textOf('/sys/fs/cgroup/cpu/cpu.cfs_quota_us')} ` +
        textOf('/sys/fs/cgroup/cpu/cpu.cfs_period_us'),
    )
  )
}

/** `150000 100000`: a time within a period; `max` or -1 is no limit. */
export function parseCpuMax(text: string): number | undefined {
  const [quota = Number.NaN, period = Number.NaN] = text.split(/\s+/).map(Number)
  return quota > 0 && period > 0 ? quota / period : undefined
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    return ''
  }
}
