/** Returns the cgroup memory limit in bytes, or Infinity if there is none. */
export function getContainerMemory(): number {
  // Without a limit, Node 20 returns undefined and later versions return 0.
  const bytes = process.constrainedMemory() as number | undefined
  return bytes === undefined || bytes === 0 ? Infinity : bytes
}

/** The default fraction of a container's memory reserved for buffers. Processes get the rest. */
export const BUFFER_FRACTION = 1 / 4
