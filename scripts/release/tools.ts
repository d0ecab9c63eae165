import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'

/** A failure that the user can fix, such as a missing tool. The message says how. */
export class ScriptError extends Error {
  override readonly name = 'ScriptError'
}

/** Runs a program with inherited output. Throws if it fails. */
export function run(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  const mergedEnv = { ...process.env, ...env }
  const { status, signal, error } = spawnSync(program, args, {
    stdio: ['ignore', 'inherit', 'inherit'],
    env: mergedEnv,
  })
  if (error !== undefined) throw error
  if (status !== 0)
    throw new ScriptError(`${program} ${args.join(' ')} failed (${status ?? signal})`)
}

/** Runs a program and returns its trimmed stdout. Throws if it fails. */
export function captureOutput(program: string, args: readonly string[], cwd = '.'): string {
  const stdio: ('ignore' | 'pipe' | 'inherit')[] = ['ignore', 'pipe', 'inherit']
  return execFileSync(program, args, { encoding: 'utf8', stdio, cwd }).trim()
}

/** Runs a program that may fail, and returns its untrimmed output. */
export function tryRun(
  program: string,
  args: readonly string[],
): { ok: boolean; stdout: string; stderr: string } {
  const { status, stdout, stderr, error } = spawnSync(program, args, { encoding: 'utf8' })
  if (error !== undefined) throw error
  return { ok: status === 0, stdout, stderr }
}

export function editFile(file: string, edit: (text: string) => string): void {
  writeFileSync(file, edit(readFileSync(file, 'utf8')))
}

export function hasTool(program: string): boolean {
  try {
    execFileSync('sh', ['-c', `command -v "$0"`, program], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

/** Throws a ScriptError unless the program is installed. */
export function requireTool(program: string, installHint: string): void {
  if (!hasTool(program)) throw new ScriptError(`${program} is not installed; ${installHint}`)
}

/** Reads the version from package.json. */
export function readPackageVersion(): string {
  return (JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }).version
}

/**
 * Returns the timestamp for all artefacts, in Unix seconds. It defaults to the commit time, which
 * keeps builds reproducible (https://reproducible-builds.org/specs/source-date-epoch/).
 */
export function getSourceDateEpoch(): string {
  const { SOURCE_DATE_EPOCH } = process.env
  return SOURCE_DATE_EPOCH ?? captureOutput('git', ['log', '-1', '--format=%ct'])
}

/** Runs a script's main function. A ScriptError prints its message instead of a stack trace. */
export async function runScript(main: () => void | Promise<void>): Promise<void> {
  try {
    await main()
  } catch (error) {
    if (!(error instanceof ScriptError)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exitCode = 1
  }
}
