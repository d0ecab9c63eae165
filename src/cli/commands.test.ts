import { expect, test } from 'vitest'
import { allCommands, commandsFor } from './commands.ts'
import { findCommand, spellingsOf } from './find-command.ts'

test('loadMatchingCommands: lazy loading resolves a command line to the same command as loading everything', async () => {
  const all = await allCommands()
  const found = (commands, words) => {
    const called = findCommand(commands, words)
    return { line: words.join(' '), ...called, command: called.command?.words }
  }
  for (const spelling of all.flatMap(spellingsOf)) {
    for (const words of [spelling, [...spelling, 'argument']]) {
      expect(found(await commandsFor(words), words)).toEqual(found(all, words))
    }
  }
})
