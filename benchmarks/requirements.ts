import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { BenchError } from './bench-error.ts'

/** Programs that the benchmark needs, and their Debian packages. */
const PACKAGES: Readonly<Record<string, string>> = {
  nginx: 'nginx-light',
  wrk: 'wrk',
  taskset: 'util-linux',
}

/** Debian installs servers in folders that only root has in PATH. */
export const SEARCH_PATH = `${process.env['PATH'] ?? ''}:/usr/local/sbin:/usr/sbin:/sbin`

/** Throws a BenchError that names what is missing and how to get it. */
export function checkRequirements(piko: string): void {
  if (process.platform !== 'linux') {
    throw new BenchError('the benchmark runs on Linux: it reads the cost of processes from /proc')
  }
  const missing = Object.keys(PACKAGES).filter((program) => !isInstalled(program))
  if (missing.length > 0) {
    const packages = missing.map((program) => PACKAGES[program]).join(' ')
    throw new BenchError(`missing ${missing.join(', ')}: apt-get install ${packages}`)
  }
  if (!existsSync(piko)) throw new BenchError(`${piko} does not exist: run make piko`)
}

export function isInstalled(program: string): boolean {
  return SEARCH_PATH.split(':').some(
    (folder) => folder !== '' && existsSync(`${folder}/${program}`),
  )
}

/**
 * The version in the output of a program. `nginx -v` writes it to stderr, and `wrk -v` exits with
 * an error.
 */
export function versionOf(program: string, flag: string): string {
  const { stdout, stderr } = spawnSync(program, [flag], {
    encoding: 'utf8',
    env: { ...process.env, PATH: SEARCH_PATH },
  })
  return /\d+\.\d+[\w.-]*/.exec(`${stdout}${stderr}`)?.[0] ?? 'unknown'
}
