import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'

/** Thrown when a required tool is missing. The one-line message says how to install it. */
export class MissingToolError extends Error {
  override readonly name = 'MissingToolError'
}

/** Runs a program with inherited output. Throws if it fails. */
export function run(program: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): void {
  const mergedEnv = { ...process.env, ...env }
  execFileSync(program, args, { stdio: ['ignore', 'inherit', 'inherit'], env: mergedEnv })
}

/** Runs a program and returns its trimmed stdout. Throws if it fails. */
export function captureOutput(program: string, args: readonly string[], cwd = '.'): string {
  const stdio: ('ignore' | 'pipe' | 'inherit')[] = ['ignore', 'pipe', 'inherit']
  return execFileSync(program, args, { encoding: 'utf8', stdio, cwd }).trim()
}

export function hasTool(program: string): boolean {
  try {
    execFileSync('sh', ['-c', `command -v "$0"`, program], { stdio: 'ignore' })
    return true
  } catch {
    return false
  }
}

/** Throws a MissingToolError unless the program is installed. */
export function requireTool(program: string, installHint: string): void {
  if (!hasTool(program)) throw new MissingToolError(`${program} is not installed; ${installHint}`)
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

/** Runs a script's main function. A missing tool prints one line instead of a stack trace. */
export async function runScript(main: () => void | Promise<void>): Promise<void> {
  try {
    await main()
  } catch (error) {
    if (!(error instanceof MissingToolError)) throw error
    process.stderr.write(`${error.message}\n`)
    process.exitCode = 1
  }
}
