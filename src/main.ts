#!/usr/bin/env node
// Before anything else is loaded: by default SIGUSR1 opens Node's debugger to every user of the
// machine, and SIGUSR2 ends the process. A listener replaces the default.
for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) process.on(signal, () => {})

// A terminal and service managers send signals to all processes of a program, so workers ignore
// them. A program that lasts listens before the first turn of the event loop (run-program.ts), and
// so gets the signals that came while it was loaded.
const isWorker = process.env['PIKO_WORKER'] !== undefined
if (isWorker || process.pid === 1 || /^(server|agent|forward)$/.test(process.argv[2] ?? '')) {
  for (const [signal, code] of Object.entries({ SIGHUP: 129, SIGINT: 130, SIGTERM: 143 })) {
    process.on(signal, () => {
      if (isWorker || process.listenerCount(signal) > 1) return
      // No command listens, so the signal ends the process. The kernel drops it for process 1.
      process.removeAllListeners(signal).kill(process.pid, signal)
      process.exit(code)
    })
  }
}

async function main(): Promise<number> {
  if (process.env['PIKO_WORKER'] === 'resolver') {
    return (await import('./agent/network/resolver-process.ts')).runResolver()
  }
  const { run } = await import('./cli/run.ts')
  const { wantsColor } = await import('./log/terminal.ts')
  const { StandardStreams } = await import('./cli/standard-streams.ts')
  const { env, stdout, stderr } = process
  const streams = new StandardStreams({ stdout, stderr })
  const code = await run(process.argv.slice(2), {
    env,
    print: (text) => streams.print(text),
    warn: (text) => streams.warn(text),
    outputClosed: streams.outputClosed,
    colors: { print: wantsColor(stdout, env), warn: wantsColor(stderr, env) },
    columns: stdout.columns,
    rename: (title) => {
      process.title = title
    },
  })
  return streams.finish(code)
}

// Without `await`, which CommonJS, the format of the bundle, does not allow at the top level. The
// process exits even if timers or sockets are still open.
void main().then((code) => process.exit(code))
