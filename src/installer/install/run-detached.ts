import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import type { CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { getOwnCommand } from '#io/command/own-command.ts'
import { LOCK_PATH, WAITING_NOTE } from './installer-lock.ts'

/**
 * Marks the detached process, and carries its arguments as JSON. On a command line, other users
 * could read secrets in them, and systemd-run might expand `$`.
 */
export const ARGUMENTS_VARIABLE = 'PIKO_DETACHED_ARGUMENTS'
export const JOURNAL_TAG = 'piko-install'

/** Returns the `argv` of `runDetached` in the detached process, and undefined in any other. */
export function getDetachedArguments({ env }: CommandContext): readonly string[] | undefined {
  const json = env[ARGUMENTS_VARIABLE]
  return json === undefined ? undefined : (JSON.parse(json) as string[])
}

/**
 * Runs the Piko command `words` in its own session and cgroup, and relays its output and exit code.
 * The command finishes even if this process is killed along with an ssh session. Only one detached
 * command runs at a time.
 */
export async function runDetached(
  words: readonly string[],
  argv: readonly string[],
  context: CommandContext,
): Promise<number> {
  writeFileSync(LOCK_PATH, '', { mode: 0o600 })
  if (spawnSync('flock', ['-n', LOCK_PATH, 'true']).status === 1) context.warn(WAITING_NOTE)
  const command = ['flock', LOCK_PATH, ...getOwnCommand(), ...words]
  const child = spawn('systemd-run', ['--scope', '--quiet', '--collect', ...command], {
    detached: true,
    env: { ...context.env, [ARGUMENTS_VARIABLE]: JSON.stringify(argv) },
    stdio: ['inherit', 'pipe', 'pipe'],
  })
  child.stdout.setEncoding('utf8').on('data', (text: string) => context.print(text))
  child.stderr.setEncoding('utf8').on('data', (text: string) => context.warn(text))
  const [code] = (await once(child, 'close')) as [number | null]
  return code ?? ExitCode.failure
}

/** Copies all output to the journal, for an operator who was disconnected. */
export function withJournal(context: CommandContext): CommandContext {
  const tee = (stream: 'print' | 'warn') => (text: string) => {
    spawnSync('systemd-cat', [`--identifier=${JOURNAL_TAG}`], { input: text })
    context[stream](text)
  }
  return { ...context, print: tee('print'), warn: tee('warn') }
}
