import { findClosestMatch } from '#io/config/diagnostics/nearest.ts'
import { getFlagNames, JSON_FLAG_HELP, listFlags } from '#io/config/read/flag-help.ts'
import { getShorthands } from '#io/config/read/flags.ts'
import { definePlainCommand, NO_FLAGS } from '#io/command/command.ts'
import type { Command } from '#io/command/command.ts'
import { ExitCode } from '#io/command/exit-code.ts'
import { beginsWith, getCommandPaths } from '../find-command.ts'
import { UsageError } from '#io/command/usage.ts'
import { singleQuote } from '#std/shell-quote.ts'

/**
 * Builds the `piko completion` command. The command list is injected, because importing the list,
 * which includes this command, would create an import cycle.
 */
export function createCompletionModule(loadAllCommands: () => Promise<readonly Command[]>) {
  const command = definePlainCommand({
    words: ['completion'],
    arguments: `<${SHELLS.join('|')}>`,
    summary: 'Print a shell completion script',
    description: 'Prints a script that makes the shell complete commands, flags and flag values.',
    examples: [
      'eval "$(piko completion bash)"                                  # in ~/.bashrc',
      'eval "$(piko completion zsh)"                                   # in ~/.zshrc',
      'piko completion fish > ~/.config/fish/completions/piko.fish',
    ],
    flags: NO_FLAGS,
    async run({ positionals, context }) {
      const word = positionals[0] as string
      const shell = SHELLS.find((candidate) => candidate === word)
      if (shell === undefined) {
        const suggestion = findClosestMatch(word, SHELLS)
        const hint = suggestion === undefined ? '' : `; did you mean ${suggestion}?`
        throw new UsageError(`unsupported shell ${JSON.stringify(word)}${hint}`)
      }
      context.print(buildCompletionScript(shell, await loadAllCommands()))
      return ExitCode.ok
    },
  })
  return { COMMANDS: [command] }
}

/** The completion data for a flag. */
interface FlagCompletion {
  /** The flag name, e.g. `--log.level`. */
  readonly name: string
  readonly help: string
  readonly takesValue: boolean
  readonly choices: readonly string[]
  readonly isPath: boolean
}

/** The subcommands and flags that can follow a command prefix. */
interface PrefixCompletion {
  /** The prefix without `piko`, with a space before each word: ` agent http`. */
  readonly commandPrefix: string
  readonly subcommands: readonly { readonly word: string; readonly summary: string }[]
  readonly flags: readonly FlagCompletion[]
  readonly takesContext: boolean
}

const LIST_CONTEXTS = 'context list --output name 2>/dev/null'

export const SHELLS = ['bash', 'zsh', 'fish'] as const
type Shell = (typeof SHELLS)[number]

/**
 * Generates the completion script for `piko` and `pico`, covering everything but the old forms.
 */
export function buildCompletionScript(shell: Shell, commands: readonly Command[]): string {
  const completions = buildCompletions(
    commands.filter(({ replacedBy }) => replacedBy === undefined),
  )
  if (shell === 'fish') return buildFishScript(completions)
  return shell === 'bash' ? buildBashScript(completions) : buildZshScript(completions)
}

/** Builds the completions for every prefix of every command, including `piko` alone. */
function buildCompletions(commands: readonly Command[]): PrefixCompletion[] {
  const commandPaths = commands.flatMap((command) =>
    getCommandPaths(command)
      // `piko agent` is both an alias and a group. Complete it as a group.
      .filter((words) => words.length > 1 || words === command.words)
      .map((words) => ({ command, words })),
  )
  const prefixes = new Map<string, readonly string[]>()
  for (const { words } of commandPaths) {
    for (let length = 0; length <= words.length; length += 1) {
      const prefix = words.slice(0, length)
      prefixes.set(prefix.map((word) => ` ${word}`).join(''), prefix)
    }
  }
  return [...prefixes].map(([commandPrefix, prefix]) => {
    const descendants = commandPaths.filter(({ words }) => beginsWith(words, prefix))
    const command = descendants.find(({ words }) => words.length === prefix.length)?.command
    const subcommands = new Map<string, string>()
    for (const {
      words,
      command: { summary },
    } of descendants) {
      const word = words[prefix.length]
      const isLastWord = words.length === prefix.length + 1
      if (word !== undefined && (isLastWord || !subcommands.has(word)))
        subcommands.set(word, isLastWord ? summary : '')
    }
    if (commandPrefix === ' completion') for (const shell of SHELLS) subcommands.set(shell, '')
    return {
      commandPrefix,
      takesContext: command?.arguments.includes('<context>') ?? false,
      subcommands: Array.from(subcommands, ([word, summary]) => ({ word, summary })),
      flags:
        command === undefined
          ? [HELP_FLAG]
          : [...getFlagCompletions(command), HELP_FLAG, HELP_ALL_FLAG],
    }
  })
}

const HELP_FLAG: FlagCompletion = {
  name: '--help',
  help: 'Show help for the command.',
  takesValue: false,
  choices: [],
  isPath: false,
}

const HELP_ALL_FLAG: FlagCompletion = {
  ...HELP_FLAG,
  name: '--help-all',
  help: 'Show help for all flags.',
}

function getFlagCompletions(command: Command): FlagCompletion[] {
  const leaves = command.sections.flatMap(listFlags)
  const shorthands = getShorthands(leaves)
  const flags = leaves.flatMap((leaf) => {
    const { flag, setting } = leaf
    if (setting.node === 'items') return []
    const { type, choices = [], file = false } = setting.node === 'list' ? setting.of : setting
    const takesValue = setting.node === 'list' || type !== 'boolean'
    const isPath = file || flag === 'config.path'
    const help = firstSentence(setting.options.help)
    return getFlagNames(leaf, shorthands).map((name) => ({
      name,
      help,
      takesValue,
      choices,
      isPath,
    }))
  })
  const jsonFlag = { ...HELP_FLAG, name: '--json', help: JSON_FLAG_HELP }
  return shorthands.has('--json') ? [...flags, jsonFlag] : flags
}

function firstSentence(help: string): string {
  return /^.*?[.;:](?= |$)/.exec(help)?.[0].slice(0, -1) ?? help
}

/** Builds the bash or zsh `case` branches that complete flag values. */
function buildValueCases(
  completions: readonly PrefixCompletion[],
  completeChoices: (words: string) => string,
  completeFiles: string,
) {
  return completions.flatMap(({ commandPrefix, flags }) =>
    flags.flatMap(({ name, choices, isPath }) => {
      const pattern = singleQuote(`${commandPrefix} ${name}`)
      if (choices.length > 0)
        return [`    ${pattern}) ${completeChoices(choices.join(' '))}; return ;;`]
      return isPath ? [`    ${pattern}) ${completeFiles}; return ;;`] : []
    }),
  )
}

function prefixPattern(completions: readonly PrefixCompletion[]): string {
  return completions
    .filter(({ commandPrefix }) => commandPrefix !== '')
    .map(({ commandPrefix }) => singleQuote(commandPrefix))
    .join('|')
}

function buildBashScript(completions: readonly PrefixCompletion[]): string {
  const completeChoices = (words: string) =>
    `COMPREPLY=($(compgen -W ${singleQuote(words)} -- "$cur"))`
  // With no matches, `complete -o default` completes file names, and quotes them correctly.
  const completeFiles = ':'
  const cases = completions.map(({ commandPrefix, subcommands, flags }) => {
    const words = subcommands.map(({ word }) => word).join(' ')
    const names = flags.map(({ name }) => name).join(' ')
    return (
      `    ${singleQuote(commandPrefix)}) words=${singleQuote(words)} ` +
      `flags=${singleQuote(names)} ;;`
    )
  })
  return `# bash completion for piko; add this to your profile: eval "$(piko completion bash)"
_piko() {
  local cur=\${COMP_WORDS[COMP_CWORD]} prev=\${COMP_WORDS[COMP_CWORD-1]} called= word words= flags=
  # bash splits --flag=value into three words.
  if [[ $cur == = ]]; then cur=
  elif [[ $prev == = ]]; then prev=\${COMP_WORDS[COMP_CWORD-2]}
  fi
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case "$called $word" in
      ${prefixPattern(completions)}) called="$called $word" ;;
      *) break ;;
    esac
  done
  COMPREPLY=()
  case "$called $prev" in
${buildValueCases(completions, completeChoices, completeFiles).join('\n')}
  esac
  case "$called" in
${cases.join('\n')}
  esac
  [[ $cur == -* ]] || case "$called" in
    ${prefixPattern(completions.filter(({ takesContext }) => takesContext))})
      # bash splits host:port at the colon, and replaces only the last part.
      local typed=\${COMP_LINE:0:COMP_POINT}
      typed=\${typed%"$2"}; typed=\${typed##* }
      while IFS= read -r word; do
        printf -v word %q "$word"
        [[ $word == "$typed$2"* ]] && COMPREPLY+=("\${word#"$typed"}")
      done < <("$1" ${LIST_CONTEXTS})
      return ;;
  esac
  if [[ $cur == -* || -z $words ]]; then words=$flags; fi
  COMPREPLY=($(compgen -W "$words" -- "$cur"))
}
complete -o default -F _piko piko pico
`
}

function buildZshScript(completions: readonly PrefixCompletion[]): string {
  const withDescription = (name: string, help: string) =>
    singleQuote(`${name.replaceAll(':', String.raw`\:`)}:${help}`)
  const cases = completions.map(({ commandPrefix, subcommands, flags }) => {
    const words = subcommands.map(({ word, summary }) => withDescription(word, summary)).join(' ')
    const names = flags.map(({ name, help }) => withDescription(name, help)).join(' ')
    return `    ${singleQuote(commandPrefix)}) words_of=(${words}); flags_of=(${names}) ;;`
  })
  return `#compdef piko pico
# zsh completion for piko; add this to your profile: eval "$(piko completion zsh)"
_piko() {
  local called= word prev="\${words[CURRENT-1]}"
  local -a words_of flags_of
  if [[ $PREFIX == -*=* ]]; then prev=\${PREFIX%%=*}; compset -P 1 '*='; fi
  for word in "\${(@)words[2,CURRENT-1]}"; do
    case "$called $word" in
      ${prefixPattern(completions)}) called="$called $word" ;;
      *) break ;;
    esac
  done
  case "$called $prev" in
${buildValueCases(completions, (words) => `compadd -- ${words}`, '_files').join('\n')}
  esac
  case "$called" in
${cases.join('\n')}
  esac
  if [[ "$PREFIX" == -* ]]; then _describe -o flag flags_of
  elif (( \${#words_of} )); then _describe command words_of
  else
    case "$called" in
      ${prefixPattern(completions.filter(({ takesContext }) => takesContext))})
        compadd -- \${(f)"$($words[1] ${LIST_CONTEXTS})"} ;;
      *) _files ;;
    esac
  fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }
compdef _piko piko pico
`
}

function buildFishScript(completions: readonly PrefixCompletion[]): string {
  const lines = completions.flatMap(({ commandPrefix, subcommands, flags, takesContext }) => {
    const quotedPrefix = singleQuote(commandPrefix.trim()).replaceAll("'", '"')
    const condition = `-n ${singleQuote(`__piko_called ${quotedPrefix}`)}`
    return [
      ...(takesContext ? [`complete -c piko -f ${condition} -a '(piko ${LIST_CONTEXTS})'`] : []),
      ...subcommands.map(
        ({ word, summary }) =>
          `complete -c piko -f ${condition} -a ${word} -d ${singleQuote(summary)}`,
      ),
      ...flags.map(({ name, help, takesValue, choices, isPath }) => {
        const value =
          choices.length > 0
            ? ` -x -a ${singleQuote(choices.join(' '))}`
            : isPath
              ? ' -r -F'
              : ' -x'
        const spelling = name.startsWith('--') ? `-l ${name.slice(2)}` : `-s ${name.slice(1)}`
        const option = `${spelling}${takesValue ? value : ''}`
        return `complete -c piko ${condition} ${option} -d ${singleQuote(help)}`
      }),
    ]
  })
  const knownPrefixes = completions
    .flatMap(({ commandPrefix }) =>
      commandPrefix === '' ? [] : [singleQuote(commandPrefix.trim())],
    )
    .join(' ')
  return `# fish completion for piko: piko completion fish > ~/.config/fish/completions/piko.fish
function __piko_called
  set -l called
  for word in (commandline -opc)[2..-1]
    if contains -- (string join -- ' ' $called $word) ${knownPrefixes}
      set -a called $word
    else
      break
    end
  end
  set -l text (string join -- ' ' $called)
  test "$text" = "$argv[1]"
end
${lines.join('\n')}
complete -c pico -w piko
`
}
