import { isSea } from 'node:sea'
import { getHeapStatistics } from 'node:v8'
import type { WorkerProgram } from '../workers/worker-process.ts'
import { ExitCode } from './exit-code.ts'
import { workerHeapMib } from './heap-limit.ts'

/** The program whose worker this process is, in the environment of the worker. */
const WORKER_VARIABLE = 'PIKO_WORKER'

/** The kinds of workers; `server` and `agent` are also the commands that process lists show. */
const WORKERS = {
  server: async () => (await import('../server/worker.ts')).Worker,
  agent: async () => (await import('../agent/agent-worker.ts')).AgentWorker,
} as const

/** How this program starts `count` workers. They get their settings from this process. */
export function workerProgram(name: keyof typeof WORKERS, count: number): WorkerProgram {
  const { execPath, execArgv, argv, env } = process
  const heapMib = workerHeapMib({
    constrainedBytes: process.constrainedMemory(),
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    count,
  })
  const { NODE_OPTIONS = '' } = env
  const heap = heapMib === undefined ? '' : ` --max-old-space-size=${heapMib}`
  return {
    file: execPath,
    args: isSea() ? [name] : [...execArgv, argv[1] as string, name],
    env: { ...env, NODE_OPTIONS: `${NODE_OPTIONS}${heap}`.trim(), [WORKER_VARIABLE]: name },
  }
}

/** Runs a worker until the process that started it ends it, or is gone. */
export async function runWorker(): Promise<number> {
  const orphaned = new Promise<void>((resolve) => {
    process.once('disconnect', resolve)
    // The other process ended while this one began.
    if (!process.connected) resolve()
  })
  const name = process.env[WORKER_VARIABLE] === 'agent' ? 'agent' : 'server'
  const Worker = await WORKERS[name]()
  const worker = new Worker({
    send: (message) => process.send?.(message),
    onMessage: (handler) => process.on('message', handler),
  })
  await Promise.race([
    worker.ended.then(async () => worker.close()),
    orphaned.then(() => worker.abandoned()),
  ])
  return ExitCode.ok
}
