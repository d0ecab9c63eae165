/** Returns the cgroup memory limit in bytes, or Infinity if there is none. */
export function getContainerMemory(): number {
  // Without a limit, Node 20 returns undefined and later versions return 0.
  const bytes = process.constrainedMemory() as number | undefined
  return bytes === undefined || bytes === 0 ? Infinity : bytes
}

/**
 * The default fraction of a container's memory that is reserved for stream buffers. The rest is
 * left for the processes themselves.
 */
export const BUFFER_FRACTION = 1 / 4
