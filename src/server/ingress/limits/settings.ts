import type { Field } from '#io/config/schema/field.ts'
import { bytes } from '#io/config/schema/number-fields.ts'
import { section } from '#io/config/schema/section.ts'
import { BUFFER_FRACTION, getContainerMemory } from '#io/workers/container-memory.ts'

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
          'Maximum bytes that the node buffers in total for unread responses and HTTP/2 ' +
          'uploads. To stay within the limit, the node pauses the uploads of the client ' +
          "with the most buffered data. If the limit is still exceeded, that client's " +
          'streams are reset. ' +
          "The value auto means 512MiB or a quarter of the container's memory limit, " +
          'whichever is less.',
      }),
    ),
  },
  { help: 'Node-wide limits.' },
)

/** Resolves `limits.max_buffered_bytes` to a byte count. */
export function resolveBufferedBytesMax(
  setting: number,
  memoryBytes = getContainerMemory(),
): number {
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
