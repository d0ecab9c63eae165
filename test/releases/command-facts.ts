import type { Command } from '#io/command/command.ts'
import type { getChildren, Section } from '#io/config/schema/section.ts'
import type { Build } from './build.ts'

/** The commands of a build in each spelling, and their flags with choices and defaults. */
export async function commandFacts(build: Build): Promise<string[]> {
  const listed = build.load('commands') as { loadAllCommands: () => Promise<readonly Command[]> }
  const commands = await listed.loadAllCommands()
  const schema = build.load('section') as { getChildren: typeof getChildren }

  function* flags(parent: Section, prefix: string): Generator<string> {
    for (const { name, setting } of schema.getChildren(parent)) {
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

  const facts: string[] = []
  for (const { words, aliases = [], sections } of commands) {
    for (const command of [words, ...aliases].map((spelling) => spelling.join(' '))) {
      facts.push(`command ${command}`)
      for (const section of sections) facts.push(...flags(section, `flag ${command} --`))
    }
  }
  return facts
}
