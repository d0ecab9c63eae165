import { expect, test } from 'vitest'
import { allCommands, commandsFor } from './commands.ts'
import { findCommand, spellingsOf } from './find-command.ts'

test('commandsFor: a line finds among its commands what it finds among all', async () => {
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
