import { existsSync } from 'node:fs'
import { describeError } from '#std/errors.ts'
import { Demo } from './demo.ts'
import { parseOptions, USAGE } from './options.ts'
import type { DemoOptions } from './options.ts'
import { buildCurlCommands, formatInstructions, buildServerFlag } from './instructions.ts'
import { PIKO } from './piko-program.ts'

/**
 * Starts a Piko cluster on this machine, sends a request through it, prints commands to try, and
 * runs until Ctrl-C.
 */
async function main(argv: readonly string[]): Promise<number> {
  if (argv.includes('--help')) {
    console.log(USAGE)
    return 0
  }
  const options = parseOptions(argv)
  if (typeof options === 'string') {
    console.error(`demo: ${options}\n\n${USAGE}`)
    return 2
  }
  if (!existsSync(PIKO)) {
    console.error('demo: Piko is not built yet; run "make piko" first, or use "make demo"')
    return 1
  }
  return run(options)
}

async function run(options: DemoOptions): Promise<number> {
  const demo = new Demo(options, (line) => console.log(line))
  const stopRequest = waitForStopSignal()
  try {
    await Promise.race([runDemo(demo, options), stopRequest])

    demo.mute()
    console.log('\nStopping.')
    return 0
  } catch (error) {
    demo.mute()
    console.error(`\ndemo: ${describeError(error)}`)
    return 1
  } finally {
    await demo.stop()
  }
}

/** Runs the demo. Never resolves. Rejects if a process fails to start or exits unexpectedly. */
async function runDemo(demo: Demo, options: DemoOptions): Promise<never> {
  const ports = await demo.start()
  const { body } = await demo.sendRequest(ports)
  console.log(`\n$ ${buildCurlCommands(options.endpointId, ports)[0]}\n${body}`)
  const args = ['node', 'list', ...buildServerFlag(ports)]
  console.log(`$ piko ${args.join(' ')}\n${await demo.runPiko(...args)}`)
  console.log(formatInstructions(options.endpointId, ports))
  demo.startTraffic(ports)
  return demo.watch()
}

/**
 * Resolves on the first termination signal. Later signals are ignored, because npm forwards Ctrl-C,
 * which delivers SIGINT twice.
 */
async function waitForStopSignal(): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      process.on(signal, () => resolve())
    }
  })
}

// Ignore stdout errors, such as EPIPE when a pager exits. An unhandled error would crash this
// process and leave its child processes running.
process.stdout.on('error', () => {})
process.exit(await main(process.argv.slice(2)))
