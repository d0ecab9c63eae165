#!/usr/bin/env node
import { prepareForHangup } from './cli/terminal-hangup.ts'

// Install no-op handlers before loading any command. By default, SIGUSR1 opens Node's debugger to
// every user on the machine, and SIGUSR2 terminates the process.
for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) process.on(signal, () => {})

// Workers ignore these signals, because terminals and service managers send them to the whole
// process group. Long-running commands install their own handlers before the first event-loop
// iteration (run-program.ts), so they also receive signals that arrived while modules were loading.
const isWorker = process.env['PIKO_WORKER'] !== undefined
const isLongRunning = /^(server|agent|forward)$/.test(process.argv[2] ?? '')
if (isWorker || process.pid === 1 || isLongRunning) {
  for (const [signal, code] of Object.entries({ SIGHUP: 129, SIGINT: 130, SIGTERM: 143 })) {
    process.on(signal, () => {
      if (isWorker || process.listenerCount(signal) > 1) return
      // No command handles the signal, so re-raise it to terminate the process. The kernel ignores
      // the signal for PID 1, so also exit explicitly.
      process.removeAllListeners(signal).kill(process.pid, signal)
      process.exit(code)
    })
  }
}

prepareForHangup()

async function main(): Promise<number> {
  if (process.env['PIKO_WORKER'] === 'resolver') {
    return (await import('./agent/network/resolver-process.ts')).runResolver()
  }
  // `piko forward stdio` needs little memory, and must start quickly.
  if (isLongRunning && process.argv[3] !== 'stdio')
    await (await import('./cli/heap-limit.ts')).fitHeapToContainer()
  const { run } = await import('./cli/run.ts')
  const { shouldUseColor } = await import('./io/log/terminal.ts')
  const { StandardStreams } = await import('./cli/standard-streams.ts')
  const { env, stdout, stderr } = process
  const streams = new StandardStreams({ stdout, stderr })
  const code = await run(process.argv.slice(2), {
    env,
    print: (text) => streams.print(text),
    warn: (text) => streams.warn(text),
    useBestEffortOutput: () => streams.useBestEffortOutput(),
    outputClosed: streams.outputClosed,
    colors: { print: shouldUseColor(stdout, env), warn: shouldUseColor(stderr, env) },
    columns: stdout.columns,
    getSize: () => ({ columns: stdout.columns, rows: stdout.rows }),
    setTitle: (title) => {
      process.title = title
    },
  })
  return streams.finish(code)
}

// The bundle is CommonJS, which has no top-level `await`. Exit explicitly, even if timers or
// sockets are still open, unless a forced exit is under way (cli/forced-exit.ts).
void main().then((code) => process.exitCode ?? process.exit(code))
