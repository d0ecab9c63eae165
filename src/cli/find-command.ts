import type { Command } from './command.ts'

/** The meaning of the leading words of a command line. */
export type Called =
  | { readonly kind: 'command'; readonly command: Command; readonly wordCount: number }
  /**
   * `piko agent`, `piko server status`: several commands begin with these words. `command` is set
   * when the words are also an alias of one of them: `piko agent --endpoints a/3000`.
   */
  | { readonly kind: 'group'; readonly command: Command | undefined; readonly wordCount: number }
  /** The first `known` words begin a command; the next one does not continue any. */
  | { readonly kind: 'unknown'; readonly known: number }

/**
 * Finds the command with the longest spelling that `words` begin with.
 *
 *     piko server                     a command, although other commands begin with the same word
 *     piko server status              a group: only longer commands begin with these words
 *     piko server status cluste       unknown, although `server` alone is a command
 *     piko agent my-endpoint 3000     a command with arguments
 */
export function findCommand(commands: readonly Command[], words: readonly string[]): Called {
  const spelled = commands.flatMap((command) =>
    spellingsOf(command).map((spelling) => ({ command, spelling })),
  )
  const known = Math.max(0, ...spelled.map(({ spelling }) => commonLength(spelling, words)))
  const isExact = commands.some((command) => isSame(command.words, words))
  if (!isExact && spelled.some(({ spelling }) => stopsShort(words, spelling))) {
    const aliased = spelled.find(({ spelling }) => isSame(spelling, words))
    return { kind: 'group', command: aliased?.command, wordCount: words.length }
  }
  const [longest] = spelled
    .filter(({ spelling }) => beginsWith(words, spelling))
    .sort((a, b) => b.spelling.length - a.spelling.length)
  if (longest === undefined || longest.spelling.length < known) return { kind: 'unknown', known }
  return { kind: 'command', command: longest.command, wordCount: longest.spelling.length }
}

function stopsShort(words: readonly string[], spelling: readonly string[]): boolean {
  return words.length < spelling.length && beginsWith(spelling, words)
}

/** Words that call a command: `['status', 'cluster', 'nodes']`. */
type Spelling = readonly string[]

/** All spellings of a command; the first is the one that help shows. */
export function spellingsOf({ words, aliases = [] }: Command): readonly Spelling[] {
  return [words, ...aliases]
}

/** Whether `words` begin with `prefix`. */
export function beginsWith(words: readonly string[], prefix: readonly string[]): boolean {
  return prefix.length <= words.length && commonLength(words, prefix) === prefix.length
}

/** The number of equal words at the start of both lists. */
function commonLength(a: readonly string[], b: readonly string[]): number {
  const end = a.findIndex((word, i) => word !== b[i])
  return end === -1 ? a.length : end
}

export function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && beginsWith(a, b)
}
