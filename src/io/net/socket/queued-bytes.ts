import type { Socket } from 'node:net'

/**
 * Returns the bytes of the current write that the kernel has not yet accepted. `writableLength`
 * changes only once the whole write is accepted, which can take minutes on a slow link.
 */
export function getWriteQueueBytes(
  socket: Socket & { _handle?: { writeQueueSize?: number } | null },
): number {
  return socket._handle?.writeQueueSize ?? 0
}
