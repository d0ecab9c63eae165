/** The memory limit of the control group in bytes; infinite without one. */
export function containerMemory(): number {
  // Without a limit Node 20 gives undefined, and later ones give 0.
  const bytes = process.constrainedMemory() as number | undefined
  return bytes === undefined || bytes === 0 ? Infinity : bytes
}

/** The part of a container's memory that buffers get by default. Processes get the rest. */
export const BUFFER_SHARE = 1 / 4
