import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { BenchError } from './bench-error.ts'

/** Maps each required program to the Debian package that provides it. */
const PACKAGES: Readonly<Record<string, string>> = {
  nginx: 'nginx-light',
  wrk: 'wrk',
  taskset: 'util-linux',
  ss: 'iproute2',
}

/**
 * PATH plus the sbin directories. Debian installs servers there, but only root has them in PATH.
 */
export const SEARCH_PATH = `${process.env['PATH'] ?? ''}:/usr/local/sbin:/usr/sbin:/sbin`

/**
 * Checks the benchmark's prerequisites. Throws a BenchError that says what is missing and how to
 * install it.
 */
export function checkRequirements(piko: string, programs = ['nginx', 'wrk', 'taskset']): void {
  if (process.platform !== 'linux') {
    throw new BenchError('the benchmark runs on Linux: it reads the cost of processes from /proc')
  }
  const missing = programs.filter((program) => !isInstalled(program))
  if (missing.length > 0) {
    const packages = missing.map((program) => PACKAGES[program]).join(' ')
    throw new BenchError(`missing ${missing.join(', ')}: apt-get install ${packages}`)
  }
  if (!existsSync(piko)) throw new BenchError(`${piko} does not exist: run make piko`)
}

export function isInstalled(program: string): boolean {
  return SEARCH_PATH.split(':').some(
    (directory) => directory !== '' && existsSync(`${directory}/${program}`),
  )
}

/**
 * Returns a program's version number. Searches stderr too and ignores the exit code, because
 * `nginx -v` prints to stderr and `wrk -v` exits with an error.
 */
export function readVersion(program: string, flag: string): string {
  const { stdout, stderr } = spawnSync(program, [flag], {
    encoding: 'utf8',
    env: { ...process.env, PATH: SEARCH_PATH },
  })
  return /\d+\.\d+[\w.-]*/.exec(`${stdout}${stderr}`)?.[0] ?? 'unknown'
}
