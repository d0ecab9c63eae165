import type { Command } from './command.ts'

/** The result of matching the leading words of a command line. */
export type Called =
  | { readonly kind: 'command'; readonly command: Command; readonly wordCount: number }
  /**
   * The words are a prefix of several commands, as in `piko agent` or `piko server status`.
   * `command` is set if the words are also an alias of one of them:
   * `piko agent --endpoints a/3000`.
   */
  | { readonly kind: 'group'; readonly command: Command | undefined; readonly wordCount: number }
  /** The first `matchedCount` words are a command prefix, but the next word matches no command. */
  | { readonly kind: 'unknown'; readonly known: number }

/**
 * Finds the command whose name or alias is the longest prefix of `words`.
 *
 *     piko server                     a command, even though other commands start with `server`
 *     piko server status              a group: only longer commands start with these words
 *     piko server status cluste       unknown, even though `server` alone is a command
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

/** The words that invoke a command, e.g. `['status', 'cluster', 'nodes']`. */
type Spelling = readonly string[]

/** Returns a command's primary name, which help shows, followed by its aliases. */
export function spellingsOf({ words, aliases = [] }: Command): readonly Spelling[] {
  return [words, ...aliases]
}

export function beginsWith(words: readonly string[], prefix: readonly string[]): boolean {
  return prefix.length <= words.length && commonLength(words, prefix) === prefix.length
}

/** Returns the length of the common prefix of two word lists. */
function commonLength(a: readonly string[], b: readonly string[]): number {
  const end = a.findIndex((word, i) => word !== b[i])
  return end === -1 ? a.length : end
}

export function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && beginsWith(a, b)
}
