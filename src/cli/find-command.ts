import type { Command } from '#io/command/command.ts'

/** The result of matching the leading words of a command line. */
export type CommandMatch =
  | { readonly kind: 'command'; readonly command: Command; readonly wordCount: number }
  /**
   * The words are a prefix of several commands, as in `piko agent` or `piko server status`.
   * `command` is set if the words are also an alias of one of them:
   * `piko agent --endpoints a/3000`.
   */
  | { readonly kind: 'group'; readonly command: Command | undefined; readonly wordCount: number }
  /** An unknown command. Only the first `matchedCount` words are the start of a command name. */
  | { readonly kind: 'unknown'; readonly matchedCount: number }

/**
 * Finds the command whose name or alias is the longest prefix of `words`.
 *
 *     piko server                     a command, even though other commands start with `server`
 *     piko server status              a group: only longer commands start with these words
 *     piko server status cluste       unknown, even though `server` alone is a command
 *     piko agent my-endpoint 3000     a command with arguments
 */
export function findCommand(commands: readonly Command[], words: readonly string[]): CommandMatch {
  const candidates = commands.flatMap((command) =>
    getCommandPaths(command).map((path) => ({ command, spelling: path })),
  )
  const matchedCount = Math.max(
    0,
    ...candidates.map(({ spelling: path }) => commonPrefixLength(path, words)),
  )
  const isExactMatch = commands.some((command) => areWordsEqual(command.words, words))
  if (!isExactMatch && candidates.some(({ spelling: path }) => isProperPrefix(words, path))) {
    const aliasMatch = candidates.find(({ spelling: path }) => areWordsEqual(path, words))
    return { kind: 'group', command: aliasMatch?.command, wordCount: words.length }
  }
  const [longestMatch] = candidates
    .filter(({ spelling: path }) => beginsWith(words, path))
    .sort((a, b) => b.spelling.length - a.spelling.length)
  if (longestMatch === undefined || longestMatch.spelling.length < matchedCount)
    return { kind: 'unknown', matchedCount }
  const { command, spelling } = longestMatch
  // `status` is both a command and a group of old forms, so `status bogus` is an unknown command.
  const hasOldForms = commands.some(
    (other) => other.replacedBy !== undefined && isProperPrefix(spelling, other.words),
  )
  if (hasOldForms && command.arguments === '' && words.length > spelling.length)
    return { kind: 'unknown', matchedCount }
  return { kind: 'command', command, wordCount: spelling.length }
}

function isProperPrefix(words: readonly string[], path: readonly string[]): boolean {
  return words.length < path.length && beginsWith(path, words)
}

/** The words that invoke a command, e.g. `['status', 'cluster', 'nodes']`. */
type CommandPath = readonly string[]

/** Returns a command's primary name, which help shows, followed by its aliases. */
export function getCommandPaths({ words, aliases = [] }: Command): readonly CommandPath[] {
  return [words, ...aliases]
}

export function beginsWith(words: readonly string[], prefix: readonly string[]): boolean {
  return prefix.length <= words.length && commonPrefixLength(words, prefix) === prefix.length
}

/** Returns the length of the common prefix of two word lists. */
function commonPrefixLength(a: readonly string[], b: readonly string[]): number {
  const end = a.findIndex((word, i) => word !== b[i])
  return end === -1 ? a.length : end
}

export function areWordsEqual(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && beginsWith(a, b)
}
