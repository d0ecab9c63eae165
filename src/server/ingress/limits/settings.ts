import type { Field } from '#io/config/schema/field.ts'
import { bytes, flag } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { BUFFER_FRACTION, getMemoryLimit } from '#io/memory/memory-limit.ts'

const MIB = 1_048_576

/** The internal value that represents `auto`. */
const AUTO = 0
const AUTO_BUFFERED_BYTES_MAX = 512 * MIB

export const limitsSection = section(
  {
    maxBufferedBytes: autoByDefault(
      bytes({
        default: AUTO_BUFFERED_BYTES_MAX,
        min: MIB,
        reload: 'workers',
        help:
          'Maximum bytes that the node buffers in total for slow clients and services. To stay ' +
          'within the limit, the node first slows transfers down, and then refuses new ones. If ' +
          'the limit is still exceeded, it resets the streams of the client with the most ' +
          "buffered data. The value auto means 512MiB or a quarter of the container's or " +
          "machine's memory, whichever is less.",
      }),
    ),
    loadShedding: flag({
      default: true,
      reload: true,
      help:
        'Queue the requests that the node has no CPU time for, and refuse requests and ' +
        'connections that wait too long. If false, every request starts at once, so an ' +
        'overloaded node may answer none in time. Memory and flood limits still apply.',
    }),
  },
  { help: 'Node-wide limits.' },
)

/** Resolves `limits.max_buffered_bytes` to a byte count. */
export function resolveBufferedBytesMax(setting: number, memoryBytes = getMemoryLimit()): number {
  if (setting !== AUTO) return setting
  return Math.min(AUTO_BUFFERED_BYTES_MAX, Math.floor(memoryBytes * BUFFER_FRACTION))
}

function autoByDefault(field: Field<number>): Field<number> {
  return {
    ...field,
    initial: AUTO,
    allowed: `${field.allowed}; or auto`,
    json: { anyOf: [field.json, { const: 'auto' }] },
    isEmpty: () => false,
    parse: (text, name) =>
      text.toLowerCase() === 'auto' ? { value: AUTO } : field.parse(text, name),
    format: (value) => (value === AUTO ? 'auto' : field.format(value)),
  }
}
