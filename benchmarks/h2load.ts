import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { BenchError } from './bench-error.ts'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import { SEARCH_PATH } from './requirements.ts'
import { requestArgs, type LoadResult } from './wrk-load.ts'

const run = promisify(execFile)

/**
 * Runs h2load against a proxy setup for `seconds`. Uses a single HTTP/2 connection with
 * `cell.connections` concurrent streams. h2load does not report latency percentiles.
 */
export async function h2load(
  contender: Pick<Contender, 'port' | 'header'>,
  cell: RequestCell,
  seconds: number,
): Promise<LoadResult> {
  const args = ['-c1', `-m${cell.connections}`, `-D${seconds}`, ...requestArgs(contender, cell)]
  const { stdout } = await run('h2load', args, { env: { ...process.env, PATH: SEARCH_PATH } })
  const [, done, failed] = /(\d+) done, \d+ succeeded, (\d+) failed/.exec(stdout) ?? []
  if (done === undefined) throw new BenchError(`h2load reported nothing:\n${stdout}`)
  return { requests: Number(done), durationUs: seconds * 1e6, failed: Number(failed) }
}
