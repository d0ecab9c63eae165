import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'

/** The default CFS period, which Kubernetes uses too. */
const PERIOD_US = 100_000

/**
 * Moves processes into a CPU cgroup (v1 or v2) below this process's own, like a container's.
 * Returns a function that removes the cgroup once they have exited.
 */
export function capCpu(pids: readonly number[], cores: number): () => Promise<void> {
  const own = readFileSync('/proc/self/cgroup', 'utf8')
  const v1 = /:(cpu(?:,\w+)?):(.*)/.exec(own)
  const parent = v1 === null ? /^0::(.*)/m.exec(own)?.[1] : `${v1[1]}${v1[2]}`
  const path = join('/sys/fs/cgroup', parent ?? '', `piko-bench-${pids[0]}`)
  mkdirSync(path)
  const quotaFile = v1 === null ? 'cpu.max' : 'cpu.cfs_quota_us'
  writeFileSync(join(path, quotaFile), String(Math.round(cores * PERIOD_US)))
  for (const pid of pids) writeFileSync(join(path, 'cgroup.procs'), String(pid))
  return async () => {
    while (readFileSync(join(path, 'cgroup.procs'), 'utf8') !== '') await delay(50)
    rmdirSync(path)
  }
}
