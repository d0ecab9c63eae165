import type { Command } from '../../src/cli/command.ts'
import type { childrenOf, Section } from '../../src/config/schema/section.ts'
import type { Build } from './build.ts'

/** The commands of a build in each spelling, and their flags with choices and defaults. */
export function* commandFacts(build: Build): Generator<string> {
  const { COMMANDS } = build.load('commands') as { COMMANDS: readonly Command[] }
  const schema = build.load('section') as { childrenOf: typeof childrenOf }

  function* flags(parent: Section, prefix: string): Generator<string> {
    for (const { name, setting } of schema.childrenOf(parent)) {
      if (setting.node === 'items' || setting.options.yamlOnly === true) continue
      for (const spelling of [name, ...(setting.options.aliases ?? [])]) {
        const flag = `${prefix}${spelling.replaceAll('_', '-')}`
        if (setting.node === 'section') yield* flags(setting, `${flag}.`)
        else yield flag
        if (setting.node !== 'field') continue
        for (const choice of setting.choices ?? []) yield `${flag} takes ${choice}`
        if (setting.isEmpty(setting.initial) && setting.choices === undefined) continue
        yield `${flag} default ${JSON.stringify(setting.initial ?? setting.format(undefined))}`
      }
    }
  }

  for (const { words, aliases = [], sections } of COMMANDS) {
    for (const command of [words, ...aliases].map((spelling) => spelling.join(' '))) {
      yield `command ${command}`
      for (const section of sections) yield* flags(section, `flag ${command} --`)
    }
  }
}
