#!/usr/bin/env node
// Before anything else is loaded: by default SIGUSR1 opens Node's debugger to every user of the
// machine, and SIGUSR2 ends the process. A listener replaces the default.
for (const signal of ['SIGUSR1', 'SIGUSR2'] as const) process.on(signal, () => {})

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
