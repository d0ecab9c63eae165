import type { CommandContext } from '#io/command/command.ts'
import { run } from '#cli/run.ts'
import type { HostPort } from '#std/host-port.ts'

/** The exit code and the output of a command. */
export interface CommandResult {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/**
 * Runs a command of `piko` in this process, which costs a small part of a launch. A line is split
 * at its spaces. The environment is empty unless `context` gives one.
 *
 * A command that runs until a signal, or a test of the process itself, needs `RunningProgram`.
 */
export async function runPiko(
  line: string | readonly string[],
  context: Partial<CommandContext> = {},
): Promise<CommandResult> {
  let stdout = ''
  let stderr = ''
  const code = await run(typeof line === 'string' ? line.split(' ') : line, {
    env: {},
    print: (text) => void (stdout += text),
    warn: (text) => void (stderr += text),
    ...context,
  })
  return { code, stdout, stderr }
}

/** Returns the flag that points a command at a local node. */
export function atNode({ addresses }: { addresses: { admin: Pick<HostPort, 'port'> } }): string {
  return `--server.url=http://127.0.0.1:${addresses.admin.port}`
}
