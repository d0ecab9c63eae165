import { versionText } from '../../build-info.ts'
import { section } from '../../config/schema/section.ts'
import { type Command, definePlainCommand } from '../command.ts'
import { ExitCode } from '../exit-code.ts'

const versionCommand = definePlainCommand({
  words: ['version'],
  arguments: '',
  summary: 'Print the version and the commit of this program',
  description: 'Prints the version of this program and the commit that it was built from.',
  examples: ['piko version', 'piko --version'],
  own: section({}),
  async run({ context }) {
    context.print(`piko ${versionText()}\n`)
    return ExitCode.ok
  },
})

export const COMMANDS: readonly Command[] = [versionCommand]
