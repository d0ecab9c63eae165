import { getShorthands, type Shorthands } from './flags.ts'
import { configFlags } from './load-config.ts'
import { flagName, toDisplayName } from '../schema/names.ts'
import { getChildren, type LeafSetting, walkLeaves, type Section } from '../schema/section.ts'
import { formatDefaultValue, formatPlaceholder } from '../describe/value-text.ts'
import { COLUMNS, wrapText } from '../describe/wrap.ts'

/** Returns the width of the flag column. A longer flag's help starts on the next line. */
const flagColumns = (columns: number): number => (columns < COLUMNS ? 28 : 40)

interface Layout {
  readonly columns: number
  readonly shorthands: Shorthands
}

/** Lists the settings that have a flag and are not deprecated. */
export function listFlags(root: Section): LeafSetting[] {
  return [...walkLeaves(root)].filter(
    ({ flag, setting }) => flag !== undefined && setting.options.deprecated === undefined,
  )
}

/** Returns the interchangeable names of a flag, shortest first: `-o`, `--output`. */
export function getFlagNames({ flag = '' }: LeafSetting, shorthands: Shorthands): string[] {
  const names = [...shorthands.keys()].filter((name) => shorthands.get(name)?.flag === flag)
  return [...names.filter((name) => name !== '--json'), `--${flag}`]
}

export const JSON_FLAG_HELP = 'Short for --output json.'

/**
 * Formats the help for every flag under `root`, grouped by top-level section:
 *
 *     Proxy: Port that clients connect to.
 *       --proxy.bind-addr <address>             Address to listen on. (default :8000)
 *
 * Settings outside any section come first. `columns` is the terminal width, and `roots` are all
 * the sections of the command.
 */
export function formatFlagHelp(
  root: Section,
  columns = COLUMNS,
  roots: readonly Section[] = [root],
): string {
  const leaves = listFlags(root)
  const layout = { columns, shorthands: getShorthands(roots.flatMap(listFlags)) }
  const groups = [
    formatGroup(
      'General',
      leaves.filter(({ path }) => path.length === 1),
      layout,
    ),
  ]
  for (const { name, setting } of getChildren(root)) {
    const groupLeaves = leaves.filter(({ path }) => path.length > 1 && path[0] === name)
    const help = setting.options.help
    const title = help === undefined ? toTitle(name) : `${toTitle(name)}: ${help}`
    groups.push(formatGroup(title, groupLeaves, layout))
  }
  return groups.filter((text) => text !== '').join('\n\n')
}

function formatGroup(title: string, leaves: readonly LeafSetting[], layout: Layout): string {
  const lines = leaves.flatMap((leaf) => formatFlag(leaf, layout))
  return lines.length === 0 ? '' : [...wrapText('', title, layout.columns), ...lines].join('\n')
}

function formatFlag(
  leaf: LeafSetting,
  { columns, shorthands }: Layout,
  shorten = (help: string) => help,
): string[] {
  const { flag, setting } = leaf
  const usage = `  ${getFlagNames(leaf, shorthands).join(', ')} ${formatPlaceholder(setting)}`
  const text = `${shorten(setting.options.help)}${formatDefault(setting)}`
  const lines = formatRow(usage.trimEnd(), text, columns)
  if (shorthands.get('--json')?.flag !== flag) return lines
  return [...lines, ...formatRow('  --json', JSON_FLAG_HELP, columns)]
}

function formatRow(usage: string, text: string, columns: number): string[] {
  const width = flagColumns(columns)
  if (usage.length <= width) return wrapText(`${usage.padEnd(width)}  `, text, columns)
  return [usage, ...wrapText(' '.repeat(width + 2), text, columns)]
}

function formatDefault(setting: LeafSetting['setting']): string {
  if (setting.options.required === true && formatDefaultValue(setting) === undefined)
    return ' (required)'
  const defaultValue = formatDefaultValue(setting)
  // Add spaces so that a long list can wrap.
  const displayValue = setting.node === 'list' ? defaultValue?.replaceAll(',', ', ') : defaultValue
  const { variable } = setting.options
  const defaults = [variable && `$${variable}`, displayValue].filter((text) => text !== undefined)
  return defaults.length === 0 ? '' : ` (default ${defaults.join(', else ')})`
}

function toTitle(name: string): string {
  const displayName = toDisplayName(name)
  return `${displayName.charAt(0).toUpperCase()}${displayName.slice(1)}`
}

/** The flags that many commands share, and those of them that the short help shows. */
const SHARED_FLAGS = /^(server\.url|token(-file)?|output|(tls|log)\..*)$/
const BASIC_SHARED_FLAGS = /^(server\.url|token-file|output)$/

/** A section with more flags than this is a settings tree, such as a node's or a tenant's. */
const OWN_FLAGS_MAX = 25

function isSettingsTree(root: Section): boolean {
  const leaves = listFlags(root)
  return leaves.length > OWN_FLAGS_MAX || leaves.some(({ flag }) => flag === 'connect.url')
}

/** How the short help treats a flag: describes it in full, in one sentence, or not at all. */
type FlagRole = 'own' | 'basic' | 'advanced'

/** Groups a command's flags by role. The first section holds the flags that no file can set. */
export function classifyFlags(roots: readonly Section[]): Record<FlagRole, LeafSetting[]> {
  const roles: Record<FlagRole, LeafSetting[]> = { own: [], basic: [], advanced: [] }
  for (const root of roots) {
    const isShared = root === configFlags || isSettingsTree(root)
    // A configuration file is the usual way to set a settings tree, and rare otherwise.
    const isRare = root === configFlags && !roots.some(isSettingsTree)
    for (const leaf of listFlags(root)) {
      const { flag = '', path, setting } = leaf
      const isOwn =
        (root === roots[0] && path.length === 1) || !(isShared || SHARED_FLAGS.test(flag))
      const isBasic = setting.options.basic === true || BASIC_SHARED_FLAGS.test(flag)
      if (isOwn) roles.own.push(leaf)
      else roles[isBasic && !isRare ? 'basic' : 'advanced'].push(leaf)
    }
  }
  return roles
}

/**
 * Formats the help for a command's own and basic flags. The rest are only listed by group:
 *
 *     --proxy.bind-addr <address>     Address that clients connect to. (default :8000)
 *
 *     More flags (--help-all): --proxy.* --log.*
 */
export function formatBasicFlagHelp(roots: readonly Section[], columns = COLUMNS): string {
  const { own, basic, advanced } = classifyFlags(roots)
  const layout = { columns, shorthands: getShorthands(roots.flatMap(listFlags)) }
  const groups = new Set(
    advanced.map(({ path, flag }) =>
      path.length > 1 ? `--${flagName(path.slice(0, 1))}.*` : `--${flag ?? ''}`,
    ),
  )
  const lines = [
    ...own.flatMap((leaf) => formatFlag(leaf, layout)),
    ...basic.flatMap((leaf) => formatFlag(leaf, layout, firstSentence)),
  ]
  if (lines.length + groups.size === 0) return ''
  const moreFlagsLines = wrapText('More flags (--help-all): ', [...groups].join(' '), columns)
  return ['Flags:', ...lines, ...(groups.size === 0 ? [] : ['', ...moreFlagsLines])].join('\n')
}

function firstSentence(help: string): string {
  return /^.*?[.](?= |$)/.exec(help)?.[0] ?? help
}
