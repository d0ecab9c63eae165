import { spawn, type ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { MASK } from '#std/mask-url.ts'
import { sanitizeLine } from '../protocol/acme-error.ts'

const OUTPUT_LENGTH_MAX = 300
/**
 * How long to wait for stderr to close after the hook exits. A child of the hook may keep it open.
 */
const OUTPUT_WAIT_MS = 1_000
/**
 * The minimum length of a secret that is masked in hook output. Shorter values are likely to be
 * ordinary words.
 */
const SECRET_LENGTH_MIN = 8
const SECRET_VARIABLE = /KEY|TOKEN|SECRET|PASS|CREDENTIAL|AUTH/i

/**
 * Runs the `acme.dns.hook` program, without a shell. If it does not exit with 0, rejects with the
 * tail of its stderr. Aborting kills the program and its children.
 */
export async function runHook(
  path: string,
  args: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  // Do not pass Piko's environment variables to the hook, since they may contain secrets.
  const variables = Object.entries(process.env).filter(([name]) => !/^PI[KC]O_/.test(name))
  const child = spawn(resolve(path), args, {
    env: Object.fromEntries(variables),
    stdio: ['ignore', 'ignore', 'pipe'],
    detached: process.platform !== 'win32',
  })
  let output = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output = (output + text).slice(-64 * 1_024)
  })
  try {
    await once(child, 'exit', { signal })
    if (child.exitCode === 0) return
    if (!child.stderr.closed) {
      const waitOptions = { signal: AbortSignal.timeout(OUTPUT_WAIT_MS) }
      await once(child.stderr, 'close', waitOptions).catch(() => {})
    }
  } catch (cause) {
    kill(child)
    throw new Error(`cannot run the hook ${path}`, { cause })
  } finally {
    child.stderr.destroy()
  }
  const reason = sanitizeLine(maskSecrets(output).trimEnd().slice(-OUTPUT_LENGTH_MAX))
  const exitStatus = child.signalCode ?? `exit code ${child.exitCode}`
  throw new Error(`the hook ${path} failed with ${exitStatus}${reason === '' ? '' : `: ${reason}`}`)
}

/**
 * Masks the values of environment variables that look like secrets. The output reaches logs and the
 * API, and a hook that runs with `set -x` prints its credentials.
 */
function maskSecrets(output: string): string {
  let text = output
  for (const [name, value = ''] of Object.entries(process.env)) {
    const isSecret = SECRET_VARIABLE.test(name) && value.length >= SECRET_LENGTH_MIN
    if (isSecret) text = text.replaceAll(value, MASK)
  }
  return text
}

function kill(child: ChildProcess): void {
  if (child.pid === undefined) return
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // Windows has no process groups.
    child.kill('SIGKILL')
  }
}
