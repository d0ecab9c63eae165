import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { fileURLToPath } from 'node:url'
import { BenchError } from './bench-error.ts'
import type { RequestCell } from './cells.ts'
import type { Contender } from './contender.ts'
import { SEARCH_PATH } from './requirements.ts'

/** The result of one load generator run. */
export interface LoadResult {
  readonly requests: number
  readonly durationUs: number
  readonly p50Us?: number
  readonly p99Us?: number
  /** The number of requests that failed with a socket error, a 4xx or 5xx status, or a timeout. */
  readonly failed: number
}

const run = promisify(execFile)
const REPORT = fileURLToPath(new URL('wrk-report.lua', import.meta.url))

/**
 * Runs wrk against the setup under test for `seconds`. wrk inherits this process's CPU affinity.
 */
export async function wrkLoad(
  contender: Pick<Contender, 'port' | 'header' | 'isTls' | 'token'>,
  cell: RequestCell,
  seconds: number,
  threads = 1,
): Promise<LoadResult> {
  const args = [`-t${threads}`, `-c${cell.connections}`, `-d${seconds}s`, '-s', REPORT]
  const { stdout } = await run('wrk', [...args, ...requestArgs(contender, cell)], {
    env: { ...process.env, PATH: SEARCH_PATH },
  })
  const line = stdout.split('\n').find((text) => text.startsWith('{'))
  if (line === undefined) throw new BenchError(`wrk reported nothing:\n${stdout}`)
  return JSON.parse(line) as LoadResult
}

/** Returns the header and URL arguments for wrk and h2load, which use the same syntax. */
export function requestArgs(
  { port, header, isTls, token }: Pick<Contender, 'port' | 'header' | 'isTls' | 'token'>,
  { sizeBytes, fields }: RequestCell,
): string[] {
  const lines = header === undefined ? [...fields] : [...fields, header]
  if (token !== undefined) lines.push(`Authorization: Bearer ${token}`)
  const scheme = isTls === true ? 'https' : 'http'
  return [...lines.flatMap((line) => ['-H', line]), `${scheme}://127.0.0.1:${port}/${sizeBytes}`]
}
