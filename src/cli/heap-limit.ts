import { execFileSync, spawn } from 'node:child_process'
import { isSea } from 'node:sea'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import { getInheritedDescriptors } from '#io/net/socket/inherited-sockets.ts'
import { getNotifyCommand } from '#io/systemd/notify-command.ts'
import { AGENT_RUNTIME_ENV } from '#io/workers/agent-runtime.ts'
import { getContainerLimit } from '#io/memory/memory-limit.ts'

const MIB = 1_048_576

/** Matches the Node flags that set the heap limit explicitly. */
const HEAP_LIMIT_FLAGS = /--(max[-_]old[-_]space[-_]size|max[-_]heap[-_]size)/

export interface MemoryLimits {
  /** The cgroup (v1 or v2) memory limit, or 0 if there is none. */
  readonly constrainedBytes: number
  /** The current V8 heap limit. */
  readonly heapLimitBytes: number
  /** Node flags from the command line and NODE_OPTIONS. */
  readonly flags: string
}

/**
 * Computes the heap limit in MiB for a container: half of its memory, leaving the rest for buffers,
 * code and stacks. Returns undefined if the current limit is suitable. Node's default is also half,
 * but at least 256 MiB. In a small container, that minimum would get the process OOM-killed before
 * V8 collects garbage.
 */
export function computeHeapLimitMib(limits: MemoryLimits): number | undefined {
  const { constrainedBytes, heapLimitBytes, flags } = limits
  if (constrainedBytes === 0 || HEAP_LIMIT_FLAGS.test(flags)) return undefined
  const targetMib = Math.floor(constrainedBytes / 2 / MIB)
  return targetMib * MIB < 0.9 * heapLimitBytes ? Math.max(targetMib, 16) : undefined
}

/**
 * Computes the heap limit in MiB for each of `count` workers, which share half of the container's
 * memory. Returns undefined if the current limit is already low enough.
 */
export function computeWorkerHeapLimitMib({
  constrainedBytes,
  heapLimitBytes,
  count,
}: Omit<MemoryLimits, 'flags'> & { readonly count: number }): number | undefined {
  const bytesPerWorker = constrainedBytes / 2 / count
  if (constrainedBytes === 0 || bytesPerWorker >= heapLimitBytes) return undefined
  return Math.max(Math.floor(bytesPerWorker / MIB), 16)
}

/** Adds the runtime options of a small agent, unless the user or the unit has chosen its own. */
export function withAgentRuntime(
  env: NodeJS.ProcessEnv,
  args: readonly string[],
): NodeJS.ProcessEnv {
  if (/--max[-_]semi[-_]space/.test([...args, env['NODE_OPTIONS']].join(' '))) return env
  const options = `${AGENT_RUNTIME_ENV.NODE_OPTIONS} ${env['NODE_OPTIONS'] ?? ''}`.trim()
  return { ...AGENT_RUNTIME_ENV, ...env, NODE_OPTIONS: options }
}

/** Replaces the current process image. Available since Node 22.15. */
type Execve = (file: string, args: readonly string[], env: NodeJS.ProcessEnv) => never

/**
 * Re-executes the process with heap settings that fit its container, if needed. V8 only reads them
 * at startup, and the image cannot set an agent's, because it also runs nodes.
 * Must be called before any input is read, since a pipe cannot be read twice.
 */
export async function fitHeapToContainer(): Promise<void> {
  const { execve, permission } = process as {
    execve?: Execve
    permission?: NodeJS.ProcessPermission
  }
  const { env, execPath, execArgv, argv } = process
  const { NODE_OPTIONS = '' } = env
  if (execve === undefined || permission?.has('child') === false) return
  // Re-executing would close the IPC channel, and any other descriptor above 2.
  if (process.connected || /\/fd\/(?![012]\b)\d/.test([...argv, ...Object.values(env)].join(' ')))
    return
  const targetMib = computeHeapLimitMib({
    constrainedBytes: getContainerLimit(),
    heapLimitBytes: getHeapStatistics().heap_size_limit,
    flags: `${NODE_OPTIONS} ${execArgv.join(' ')}`,
  })
  const args = isSea() ? argv.slice(2) : [...execArgv, ...argv.slice(1)]
  const options = `${NODE_OPTIONS} --max-old-space-size=${targetMib}`.trim()
  let newEnv = targetMib === undefined ? env : { ...env, NODE_OPTIONS: options }
  const isContainer = process.pid === 1 || getContainerLimit() > 0
  if (isContainer && argv[2] === 'agent') newEnv = withAgentRuntime(newEnv, args)
  if (newEnv === env) return
  // A full event-loop iteration delivers pending signals, which re-executing would discard.
  await nextTurn().then(async () => nextTurn())
  if (getInheritedDescriptors().length > 0) replaceMainProcess([execPath, ...args], newEnv)
  else execve(execPath, [execPath, ...args], newEnv)
}

/**
 * Replaces the main process of a systemd service with `command`, which inherits the activated
 * sockets. execve would close them, because Node marks inherited descriptors close-on-exec and has
 * no call to undo that. Returns only if the service cannot name a new main process.
 */
function replaceMainProcess(command: readonly string[], env: NodeJS.ProcessEnv): void {
  if (env['NOTIFY_SOCKET'] === undefined) return
  const child = spawn('/bin/sh', ['-c', 'export LISTEN_PID=$$; exec "$@"', 'sh', ...command], {
    env,
    stdio: [0, 1, 2, ...getInheritedDescriptors()],
  })
  execFileSync(...getNotifyCommand([`MAINPID=${child.pid}`]))
  process.exit(0)
}
