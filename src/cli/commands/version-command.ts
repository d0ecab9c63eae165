import { formatVersion } from '#io/release/build-info.ts'
import type { Command, CommandContext } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'

const versionCommand: Command = {
  words: ['version'],
  arguments: '',
  summary: 'Print the version and commit',
  description: 'Prints the version of this program and the commit that it was built from.',
  examples: ['piko version', 'piko --version'],
  sections: [],
  async execute(argv, context) {
    if (argv.length === 0) return run({ context })
    // Load the flag parser only to report unexpected arguments. Loading the parser every time would
    // account for a fifth of this command's run time.
    const { definePlainCommand, NO_FLAGS } = await import('#io/command/command.ts')
    return definePlainCommand({ ...versionCommand, flags: NO_FLAGS, run }).execute(argv, context)
  },
}

async function run({ context }: { readonly context: CommandContext }): Promise<number> {
  context.print(`piko ${formatVersion()}\n`)
  return ExitCode.ok
}

export const COMMANDS: readonly Command[] = [versionCommand]
