import { mkdirSync, writeFileSync } from 'node:fs'
import { resolve, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { CORE, pinToLoadCore } from './cores.ts'
import { serverPorts, bindFlags } from './piko-pair.ts'
import { ProcessGroup, hasExited, readLogTail } from './process-group.ts'
import { rssBytes, cpuUs } from './process-usage.ts'

/**
 * Measures how a large number of replicated records affects a two-node cluster with `state_dir`:
 * the CPU time per write, and the startup time of a node that must fetch all records.
 */

const PROGRAM = [process.execPath, resolve('build/piko.cjs'), 'server']
const SECRET = '--cluster.secret=the-secret-of-a-benchmark-on-loopback'
const RECORD_COUNTS = [1_000, 10_000, 100_000]
/** Warm-up writes, which are not measured because the JIT compiler is still optimizing the code. */
const WARM_UP_WRITES = 1_000
const WRITES = 3_000
/** How long to wait for the nodes to garbage-collect the memory used during startup. */
const SETTLE_MS = 3_000

async function measure(group: ProcessGroup, count: number): Promise<void> {
  const start = async (name: string, flags: readonly string[]) => {
    const ports = await serverPorts()
    const stateDir = `--state-dir=${join(group.directory, name)}`
    const command = [
      ...PROGRAM,
      ...bindFlags(ports),
      SECRET,
      stateDir,
      '--shutdown.delay=0',
      ...flags,
    ]
    const startedMs = performance.now()
    const running = group.start(name, CORE.proxies, command)
    const admin = `http://127.0.0.1:${ports.admin}`
    while (
      !(await fetch(`${admin}/ready`).then(
        ({ ok }) => ok,
        () => false,
      ))
    ) {
      if (hasExited(running)) throw new Error(`${name} has ended: ${readLogTail(running)}`)
      await delay(20)
    }
    return { pid: running.pid, ports, admin, readyMs: performance.now() - startedMs }
  }
  writeRevocations(join(group.directory, `first-${count}`), count)
  const first = await start(`first-${count}`, [])
  const second = await start(`second-${count}`, [`--cluster.join=127.0.0.1:${first.ports.gossip}`])
  await delay(SETTLE_MS)
  const memoryMb = rssBytes(second.pid) / 1e6
  await revoke(first.admin, WARM_UP_WRITES)
  const beforeUs = cpuUs([first.pid, second.pid])
  await revoke(first.admin, WRITES)
  const writeUs = (cpuUs([first.pid, second.pid]) - beforeUs) / WRITES
  console.log(
    `${count} records: ${writeUs.toFixed(0)} µs of CPU a write on both nodes; ` +
      `a new node is ready in ${second.readyMs.toFixed(0)} ms, with ${memoryMb.toFixed(0)} MB`,
  )
  await group.stop()
}

function writeRevocations(directory: string, count: number): void {
  const nowMs = Date.now()
  const records = Array.from({ length: count }, (_, i) => {
    return {
      kind: 'revocation',
      key: `jti:${i}`,
      counter: nowMs,
      nodeId: 'n',
      value: { sinceMs: nowMs },
    }
  })
  mkdirSync(directory)
  writeFileSync(join(directory, 'records.json'), JSON.stringify({ savedAtMs: nowMs, records }))
}

/**
 * Sends `count` revocations sequentially. The tokens are already revoked, so the number of records
 * stays constant.
 */
async function revoke(admin: string, count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    const response = await fetch(`${admin}/api/v1/tokens/revoke`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ jti: String(i % 1_000) }),
    })
    const text = await response.text()
    if (!response.ok || text.includes('missing_nodes')) throw new Error(`a write failed: ${text}`)
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130))

pinToLoadCore()
const processes = new ProcessGroup()
try {
  for (const count of RECORD_COUNTS) await measure(processes, count)
} finally {
  await processes.close()
}
