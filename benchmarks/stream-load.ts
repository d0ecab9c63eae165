import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describeError } from '#std/errors.ts'
import { CORE } from './cores.ts'
import type { StreamCell } from './cells.ts'
import type { Contender } from './contender.ts'
import type { ProcessGroup, RunningProcess } from './process-group.ts'

/** The timeout for a 1 GiB transfer, which corresponds to about 10 MB/s. */
const TIMEOUT_MS = 100_000

const run = promisify(execFile)

/**
 * Builds the command line that runs a TypeScript file in this directory, with the same Node flags
 * as this process.
 */
function buildScriptCommand(name: string, ...args: readonly string[]): string[] {
  const path = fileURLToPath(new URL(name, import.meta.url))
  return [process.execPath, ...process.execArgv, path, ...args]
}

export function startSink(group: ProcessGroup, port: number): RunningProcess {
  return group.start('sink', CORE.load, buildScriptCommand('upload-sink.ts', String(port)))
}

/**
 * Transfers 1 GiB through the setup under test. Returns the duration in microseconds, or NaN on
 * failure.
 */
export async function streamLoad(
  { port, header }: Pick<Contender, 'port' | 'header'>,
  { direction }: StreamCell,
): Promise<number> {
  const args = [direction, String(port), ...(header === undefined ? [] : [header])]
  const [command = '', ...rest] = buildScriptCommand('stream-client.ts', ...args)
  try {
    const { stdout } = await run(command, rest, { timeout: TIMEOUT_MS })
    return Number(stdout)
  } catch (error) {
    console.error(`\n${describeError(error)}`)
    return Number.NaN
  }
}
