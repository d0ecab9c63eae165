import { findClosestMatch } from '#io/config/diagnostics/nearest.ts'
import type { Command } from '#io/command/command.ts'
import { findCommand, getCommandPaths } from './find-command.ts'
import { UsageError } from '#io/command/usage.ts'

const VERB_ALIASES = new Map([
  ['ls', 'list'],
  ['rm', 'delete'],
  ['describe', 'get'],
])

const SUGGESTIONS_MAX = 3

/**
 * Rewrites plural nouns and verb aliases: `endpoints` and `endpoint ls` become `endpoint list`.
 * Throws a UsageError with a suggestion if the result is still unknown. Call this only for words
 * that match no command, so that an alias never captures an argument, as in `piko agent ls 3000`.
 */
export function resolveAliases(
  commands: readonly Command[],
  words: readonly string[],
  wantsHelp: boolean,
): readonly string[] {
  const [first = '', second, ...args] = words
  const noun = toSingular(first)
  const group = findCommand(commands, [noun])
  // Exclude nouns that are commands too: `piko servers` must not start a server.
  const isNoun = group.kind === 'group' && group.command === undefined
  if (isNoun && second === undefined)
    return !wantsHelp && getVerbs(commands, noun).includes('list') ? [noun, 'list'] : [noun]
  const resolvedWords = isNoun ? [noun, toVerb(second), ...args] : words
  const match = findCommand(commands, resolvedWords)
  if (match.kind !== 'unknown') return resolvedWords
  const name = words.slice(0, match.matchedCount + 1).join(' ')
  const hint = formatHint(commands, resolvedWords, match.matchedCount)
  throw new UsageError(`unknown command "${name}"; ${hint}`)
}

function formatHint(
  commands: readonly Command[],
  words: readonly string[],
  matchedCount: number,
): string {
  const reordered = matchedCount === 0 ? suggestNounFirst(commands, words) : []
  if (reordered.length > SUGGESTIONS_MAX) return 'the noun comes first; see piko --help'
  const suggestions =
    reordered.length > 0 ? reordered : suggestSpelling(commands, words, matchedCount)
  if (suggestions.length > 0)
    return `did you mean ${suggestions.map((name) => `"piko ${name}"`).join(' or ')}?`
  const group = words.slice(0, matchedCount)
  const verbs = getVerbs(commands, group.join(' '))
  const choices = verbs.length === 0 ? '' : `use ${verbs.join(', ')}, or `
  return `${choices}see ${['piko', ...group].join(' ')} --help`
}

/** Suggests commands for verb-first input, such as `get endpoints` or `drain n1`. */
function suggestNounFirst(commands: readonly Command[], words: readonly string[]): string[] {
  const [first, second = '', ...args] = words
  if (first === 'agents') return ['device list']
  const verb = toVerb(first)
  const candidates = commands.filter(
    (command) => command.replacedBy === undefined && command.words[1] === verb,
  )
  if (candidates.length === 0) return []
  // The agents that a cluster knows are managed as devices.
  const isDevice = toSingular(second) === 'agent' && !getVerbs(commands, 'agent').includes(verb)
  const noun = isDevice ? 'device' : toSingular(second)
  const verbs = getVerbs(commands, noun)
  if (verbs.length === 0)
    return candidates.map((command) => withArguments(command.words, words.slice(1)))
  const wantsList = verb === 'get' && (args.length === 0 || !verbs.includes('get'))
  if (wantsList && verbs.includes('list')) return [`${noun} list`]
  return [verbs.includes(verb) ? withArguments([noun, verb], args) : `${noun} --help`]
}

/** Appends the arguments if they are plain names. Others may be tokens or need shell quoting. */
function withArguments(words: readonly string[], args: readonly string[]): string {
  const arePlain = args.every((argument) => /^[\w.-]{1,63}$/.test(argument))
  return [...words, ...(arePlain ? args : [])].join(' ')
}

/** Suggests the command or noun that the words resemble. An old form yields its replacement. */
function suggestSpelling(
  commands: readonly Command[],
  words: readonly string[],
  matchedCount: number,
): string[] {
  const suggestions = new Map<string, string>()
  for (const command of commands) {
    const {
      replacedBy,
      words: [noun = ''],
    } = command
    if (replacedBy === undefined) suggestions.set(noun, noun)
    for (const path of getCommandPaths(command))
      suggestions.set(path.join(' '), replacedBy ?? path.join(' '))
  }
  // Compare only the unmatched words: a shared noun would make unrelated verbs look alike.
  const prefix = [...words.slice(0, matchedCount), ''].join(' ')
  const names = [...suggestions.keys()]
    .filter((name) => name.startsWith(prefix))
    .map((name) => name.slice(prefix.length))
  // The longest input that resembles a command gives the best suggestion.
  for (let end = words.length; end > matchedCount; end -= 1) {
    const name = findClosestMatch(words.slice(matchedCount, end).join(' '), names)
    if (name !== undefined) return [suggestions.get(prefix + name) as string]
  }
  return []
}

function getVerbs(commands: readonly Command[], noun: string): string[] {
  return commands.flatMap(({ words, replacedBy }) =>
    replacedBy === undefined && words[0] === noun ? words.slice(1, 2) : [],
  )
}

function toSingular(noun: string): string {
  return noun.replace(/s$/, '')
}

function toVerb(word = ''): string {
  return VERB_ALIASES.get(word) ?? word
}
