import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const MIB = 2 ** 20

/** The reason why this machine cannot limit memory; undefined when it can. */
export function whyNoMemoryGroups() {
  try {
    rmdirSync(new MemoryGroup('probe', 64).path)
    return undefined
  } catch (error) {
    return `memory cgroups need root on Linux: ${String(error)}`
  }
}

/** A memory cgroup (v1 or v2) below this process's own, like a container's. */
export class MemoryGroup {
  readonly path: string
  /** The most memory that the kernel could not reclaim, which excludes the program's code. */
  peakMib = 0
  /** The socket buffers in that peak. */
  socketMib = 0
  readonly limitMib: number
  private readonly isV1: boolean

  constructor(name, limitMib) {
    this.limitMib = limitMib
    const own = readFileSync('/proc/self/cgroup', 'utf8')
    const v1Path = /:memory:(.*)/.exec(own)?.[1]
    this.isV1 = v1Path !== undefined
    // In v2, only a cgroup without processes can give its children a limit.
    const parent = this.isV1
      ? `memory${v1Path}`
      : (process.env.PIKO_TEST_CGROUP ?? /^0::(.*)/m.exec(own)[1])
    this.path = join('/sys/fs/cgroup', parent, `piko-test-${process.pid}-${name}`)
    mkdirSync(this.path)
    try {
      const file = this.isV1 ? 'memory.limit_in_bytes' : 'memory.max'
      writeFileSync(join(this.path, file), String(limitMib * MIB))
      // v1 counts sockets only if they have a limit. This one is too high to restrain them.
      if (this.isV1) writeFileSync(join(this.path, 'memory.kmem.tcp.limit_in_bytes'), '64G')
    } catch (error) {
      rmdirSync(this.path)
      throw error
    }
  }

  /** The command prefix that runs a program in the group. */
  get launcher() {
    return ['sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', this.path]
  }

  get killCount() {
    return this.read(this.isV1 ? 'memory.oom_control' : 'memory.events', /^oom_kill (\d+)/m)
  }

  sample() {
    const usedBytes = this.read(this.isV1 ? 'memory.usage_in_bytes' : 'memory.current', /(\d+)/)
    const cacheBytes = this.read('memory.stat', /^(?:cache|file) (\d+)/m)
    const socketBytes = this.isV1
      ? this.read('memory.kmem.tcp.usage_in_bytes', /(\d+)/)
      : this.read('memory.stat', /^sock (\d+)/m)
    const mib = Math.round((usedBytes - cacheBytes + (this.isV1 ? socketBytes : 0)) / MIB)
    if (mib <= this.peakMib) return
    this.peakMib = mib
    this.socketMib = Math.round(socketBytes / MIB)
  }

  /** Waits for the group's processes to exit, since workers outlive their primary briefly. */
  async remove(ticker) {
    while (readFileSync(join(this.path, 'cgroup.procs'), 'utf8') !== '') await ticker.after(50)
    rmdirSync(this.path)
  }

  private read(file, pattern) {
    return Number(pattern.exec(readFileSync(join(this.path, file), 'utf8'))[1])
  }
}
