import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { cpus, loadavg, release, totalmem } from 'node:os'
import { join } from 'node:path'
import type { BenchOptions } from './options.ts'
import { readVersion } from './requirements.ts'
import type { CellResult } from './sample.ts'
import { summarize } from './summary.ts'

/** Describes the benchmark environment: date, commit, machine and tool versions. */
export function describeEnvironment() {
  return {
    date: new Date().toISOString(),
    commit: describeCommit(),
    machine: {
      processor: cpus()[0]?.model ?? 'unknown',
      cores: cpus().length,
      memoryBytes: totalmem(),
      kernel: release(),
      /** A value above 2 means that other programs were running during the benchmark. */
      loadAverage: loadavg(),
    },
    versions: {
      node: process.version,
      nginx: readVersion('nginx', '-v'),
      wrk: readVersion('wrk', '-v'),
    },
  }
}

/** Writes all samples to `<date>-<commit>.json` and returns the file's path. */
export function saveResults(
  directory: string,
  options: BenchOptions,
  results: readonly CellResult[],
): string {
  const environment = describeEnvironment()
  const { rounds, seconds, together, peer, serverFlags, agentFlags } = options
  const cells = results.map((result) => ({ ...summarize(result), series: result.series }))
  const path = join(directory, `${environment.date.slice(0, 10)}-${environment.commit}.json`)
  mkdirSync(directory, { recursive: true })
  const settings = {
    rounds,
    seconds,
    together,
    serverFlags,
    agentFlags,
    isPeerMeasured: peer !== undefined,
  }
  writeFileSync(path, `${JSON.stringify({ ...environment, settings, cells }, null, 2)}\n`)
  return path
}

/**
 * Returns the short hash of the current commit, with a `-dirty` suffix if there are uncommitted
 * changes.
 */
function describeCommit(): string {
  const { status, stdout } = spawnSync('git', ['describe', '--always', '--dirty', '--exclude=*'], {
    encoding: 'utf8',
  })
  return status === 0 ? stdout.trim() : 'unknown'
}
