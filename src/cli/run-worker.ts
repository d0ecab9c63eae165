import { isSea } from 'node:sea'
import { setTimeout as wait } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import type { WorkerProgram } from '#io/workers/worker-process.ts'
import { getContainerLimit, WORKER_COUNT_VARIABLE } from '#io/memory/memory-limit.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { abortOnCrash, RESET_FLUSH_MS } from './forced-exit.ts'
import { computeWorkerHeapLimitMib } from './heap-limit.ts'

/** Environment variable that marks a process as a worker and names its program. */
const WORKER_VARIABLE = 'PIKO_WORKER'

/**
 * Lazy loaders for each type of worker. The keys also appear as the workers' subcommands in process
 * listings.
 */
const WORKERS = {
  server: async () => (await import('#server/node/worker.ts')).Worker,
  agent: async () => (await import('#agent/agent-worker.ts')).AgentWorker,
} as const

/**
 * Returns the command and environment for spawning each of `count` workers. Workers receive their
 * settings from this process.
 */
export function getWorkerProgram(name: keyof typeof WORKERS, count: number): WorkerProgram {
  const { execPath, execArgv, argv, env } = process
  const heapMib = computeWorkerHeapLimitMib({
    constrainedBytes: getContainerLimit(),
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    count,
  })
  const { NODE_OPTIONS = '' } = env
  const heapFlag = heapMib === undefined ? '' : ` --max-old-space-size=${heapMib}`
  return {
    file: execPath,
    args: isSea() ? [name] : [...execArgv, argv[1] as string, name],
    env: {
      ...env,
      NODE_OPTIONS: `${NODE_OPTIONS}${heapFlag}`.trim(),
      [WORKER_VARIABLE]: name,
      [WORKER_COUNT_VARIABLE]: String(count),
    },
  }
}

/** Runs a worker until the parent process stops it or exits. */
export async function runWorker(): Promise<number> {
  const parentExited = new Promise<void>((resolve) => {
    process.once('disconnect', resolve)
    // The parent exited while this worker was starting.
    if (!process.connected) resolve()
  })
  const name = process.env[WORKER_VARIABLE] === 'agent' ? 'agent' : 'server'
  const Worker = await WORKERS[name]()
  const worker = new Worker({
    send: (message) => process.send?.(message),
    onMessage: (handler) => process.on('message', handler),
  })
  abortOnCrash(() => worker.abort())
  await Promise.race([
    worker.ended.then(async () => worker.close()),
    parentExited.then(async () => {
      worker.abort()
      worker.removeSocketDir()
      return wait(RESET_FLUSH_MS)
    }),
  ])
  return ExitCode.ok
}
