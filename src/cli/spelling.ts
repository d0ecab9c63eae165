import type { Command } from './command.ts'

/** Words that call a command: `['status', 'cluster', 'nodes']`. */
export type Spelling = readonly string[]

/** All spellings of a command; the first is the one that help shows. */
export function spellingsOf({ words, aliases = [] }: Command): readonly Spelling[] {
  return [words, ...aliases]
}

/** Whether `words` begin with `prefix`. */
export function beginsWith(words: readonly string[], prefix: readonly string[]): boolean {
  return prefix.length <= words.length && commonLength(words, prefix) === prefix.length
}

/** The number of equal words at the start of both lists. */
export function commonLength(a: readonly string[], b: readonly string[]): number {
  const end = a.findIndex((word, i) => word !== b[i])
  return end === -1 ? a.length : end
}

export function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && beginsWith(a, b)
}
