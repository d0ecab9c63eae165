import { flagName, toDisplayName } from '../schema/names.ts'
import { getChildren, type LeafSetting, walkLeaves, type Section } from '../schema/section.ts'
import { formatDefaultValue, formatPlaceholder } from './value-text.ts'
import { COLUMNS, wrapText } from './wrap.ts'

/** Returns the width of the flag column. A longer flag's help starts on the next line. */
const flagColumns = (columns: number): number => (columns < COLUMNS ? 28 : 40)

/**
 * Formats the help for every flag under `root`, grouped by top-level section:
 *
 *     Proxy: Port that clients connect to.
 *       --proxy.bind-addr <address>             Address to listen on. (default :8000)
 *
 * Settings outside any section come first. `columns` is the terminal width.
 */
export function formatFlagHelp(root: Section, columns = COLUMNS): string {
  const leaves = [...walkLeaves(root)].filter(
    ({ setting }) => setting.options.deprecated === undefined,
  )
  const groups = [
    formatGroup(
      'General',
      leaves.filter(({ path }) => path.length === 1),
      columns,
    ),
  ]
  for (const { name, setting } of getChildren(root)) {
    const groupLeaves = leaves.filter(({ path }) => path.length > 1 && path[0] === name)
    const help = setting.options.help
    const title = help === undefined ? toTitle(name) : `${toTitle(name)}: ${help}`
    groups.push(formatGroup(title, groupLeaves, columns))
  }
  return groups.filter((text) => text !== '').join('\n\n')
}

function formatGroup(title: string, leaves: readonly LeafSetting[], columns: number): string {
  const lines = leaves.flatMap((leaf) => formatFlag(leaf, columns))
  return lines.length === 0 ? '' : [...wrapText('', title, columns), ...lines].join('\n')
}

function formatFlag(
  { flag, setting }: LeafSetting,
  columns: number,
  shorten = (help: string) => help,
): string[] {
  if (flag === undefined) return []
  const width = flagColumns(columns)
  const usage = `  --${flag} ${formatPlaceholder(setting)}`.trimEnd()
  const text = `${shorten(setting.options.help)}${formatDefault(setting)}`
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

/**
 * Formats the help for the basic flags of `roots`. The remaining flags are only listed by group:
 *
 *     --proxy.bind-addr <address>     Address that clients connect to. (default :8000)
 *
 *     More flags (--help-all): --proxy.* --log.*
 */
export function formatBasicFlagHelp(roots: readonly Section[], columns = COLUMNS): string {
  const leaves = roots
    .flatMap((root) => [...walkLeaves(root)])
    .filter(({ flag, setting }) => flag !== undefined && setting.options.deprecated === undefined)
  const basicLeaves = leaves.filter(({ setting }) => setting.options.basic === true)
  const advancedLeaves = leaves.filter((leaf) => !basicLeaves.includes(leaf))
  const groups = new Set(
    advancedLeaves.map(({ path, flag }) =>
      path.length > 1 ? `--${flagName(path.slice(0, 1))}.*` : `--${flag ?? ''}`,
    ),
  )
  const lines = basicLeaves.flatMap((leaf) => formatFlag(leaf, columns, firstSentence))
  const moreFlagsLines = wrapText('More flags (--help-all): ', [...groups].join(' '), columns)
  return ['Flags:', ...lines, '', ...moreFlagsLines].join('\n')
}

function firstSentence(help: string): string {
  return /^.*?[.](?= |$)/.exec(help)?.[0] ?? help
}
