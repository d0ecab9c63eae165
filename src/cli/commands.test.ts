import { expect, test } from 'vitest'
import { loadAllCommands, loadMatchingCommands } from './commands.ts'
import { findCommand, getCommandPaths } from './find-command.ts'

test('loadMatchingCommands: lazy loading resolves a command line to the same command as loading everything', async () => {
  const all = await loadAllCommands()
  const found = (commands, words) => {
    const called = findCommand(commands, words)
    return { line: words.join(' '), ...called, command: called.command?.words }
  }
  for (const spelling of all.flatMap(getCommandPaths)) {
    for (const words of [spelling, [...spelling, 'argument']]) {
      expect(found(await loadMatchingCommands(words), words)).toEqual(found(all, words))
    }
  }
})
