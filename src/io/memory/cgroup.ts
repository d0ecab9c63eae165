import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

/** The memory controller that a process runs under. */
export interface MemoryCgroup {
  /** The lowest limit of the cgroup and its parents. Infinity or a huge number if there is none. */
  readonly limitBytes: number
  /** Returns the size of the socket buffers that the kernel charges to the cgroup. */
  readSocketBytes(): number | undefined
}

/** Returns undefined if the process cannot see its cgroup. `root` is the file system's root. */
export function readMemoryCgroup(root = ''): MemoryCgroup | undefined {
  const memberships = readFileOrEmpty(`${root}/proc/self/cgroup`)
  const v1Path = /^\d+:(?:\w+,)*memory(?:,\w+)*:(\/.*)$/m.exec(memberships)?.[1]
  const path = v1Path ?? /^0::(\/.*)$/m.exec(memberships)?.[1]
  if (path === undefined) return undefined
  const mount = `${root}/sys/fs/cgroup${v1Path === undefined ? '' : '/memory'}`
  // A container may see only the end of its path, and a v2 cgroup may lack the controller.
  const directories = listAncestors(posix.normalize(path)).map((ancestor) => mount + ancestor)
  const limitFile = v1Path === undefined ? 'memory.max' : 'memory.limit_in_bytes'
  const own = directories.find((directory) => readFileOrEmpty(`${directory}/${limitFile}`) !== '')
  if (own === undefined) return undefined
  return v1Path === undefined ? readV2(own, directories) : readV1(own)
}

/** `memory.soft_limit_in_bytes` is a reservation. Sockets read 0 unless they have a limit too. */
function readV1(directory: string): MemoryCgroup {
  return {
    limitBytes:
      readNumber(`${directory}/memory.stat`, /^hierarchical_memory_limit (\d+)/m) ??
      readNumber(`${directory}/memory.limit_in_bytes`) ??
      Infinity,
    readSocketBytes: () => readNumber(`${directory}/memory.kmem.tcp.usage_in_bytes`),
  }
}

/** `memory.high` is a limit too, because the kernel throttles a process above it to a crawl. */
function readV2(own: string, directories: readonly string[]): MemoryCgroup {
  const files = directories.flatMap((path) => [`${path}/memory.max`, `${path}/memory.high`])
  return {
    limitBytes: Math.min(...files.map((file) => readNumber(file) ?? Infinity)),
    readSocketBytes: () => readNumber(`${own}/memory.stat`, /^sock (\d+)/m),
  }
}

function listAncestors(path: string): string[] {
  return path === '/' ? [''] : [path, ...listAncestors(posix.dirname(path))]
}

/** Reads a number from a file of the kernel. Returns undefined for `max`, and for any error. */
export function readNumber(path: string, pattern = /^(\d+)/): number | undefined {
  const digits = pattern.exec(readFileOrEmpty(path))?.[1]
  return digits === undefined ? undefined : Number(digits)
}

export function readFileOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim()
  } catch {
    // The file is missing or forbidden, or the process is out of file descriptors.
    return ''
  }
}
