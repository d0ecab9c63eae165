import { escapeTableCell } from './escape-table-cell.ts'
import {
  getChildren,
  type LeafSetting,
  walkLeaves,
  type Section,
} from '#io/config/schema/section.ts'
import { formatDefaultValue } from '#io/config/describe/value-text.ts'

/** Renders the Markdown reference page for all settings under `root`. */
export function renderReferencePage(root: Section, title: string): string {
  const leaves = [...walkLeaves(root)]
  const topLevelLeaves = leaves.filter(({ path }) => path.length === 1)
  const parts = [`# ${title}`, ...renderSection(undefined, undefined, topLevelLeaves)]
  for (const { name, setting } of getChildren(root)) {
    if (setting.node !== 'section') continue
    const children = leaves.filter(({ path }) => path.length > 1 && path[0] === name)
    parts.push(...renderSection(name, setting.options.help, children))
  }
  return `${parts.join('\n\n')}\n`
}

function renderSection(
  name: string | undefined,
  help: string | undefined,
  leaves: readonly LeafSetting[],
): string[] {
  if (leaves.length === 0) return []
  const heading = name === undefined ? [] : [`## \`${name}\``]
  return [
    ...heading,
    ...(help === undefined ? [] : [help]),
    renderTable(leaves),
    ...renderItemSections(leaves),
  ]
}

/**
 * Renders a subsection for each setting that is a list of objects, with a table of an item's
 * settings.
 */
function renderItemSections(leaves: readonly LeafSetting[]): string[] {
  return leaves.flatMap(({ path, setting }) => {
    if (setting.node !== 'items') return []
    const children = [...walkLeaves(setting.of, { yamlOnly: true })]
    const heading = `### An item of \`${path.join('.')}\``
    return [heading, renderTable(children), ...renderItemSections(children)]
  })
}

function renderTable(leaves: readonly LeafSetting[]): string {
  const rows = leaves.map((leaf) => {
    const { path, flag, setting } = leaf
    const defaultValue = formatDefaultValue(setting)
    return renderRow([
      inlineCode(path.join('.')),
      flag === undefined ? '' : inlineCode(`--${flag}`),
      formatType(setting),
      defaultValue === undefined ? '' : inlineCode(defaultValue),
      describeSetting(leaf),
    ])
  })
  return [
    renderRow(['YAML', 'Flag', 'Type', 'Default', 'Meaning']),
    renderRow(Array(5).fill('---')),
    ...rows,
  ].join('\n')
}

function formatType(setting: LeafSetting['setting']): string {
  if (setting.node === 'items') return 'list of sections'
  if (setting.node === 'list') return `list of ${setting.of.type}`
  const { choices, type, options } = setting
  if (options.unit !== undefined) return `${type} (${options.unit})`
  return choices?.map(inlineCode).join(', ') ?? type
}

function describeSetting({ setting, reload }: LeafSetting): string {
  const { help, required, deprecated, variable, ifEmpty, aliases = [] } = setting.options
  const notes = [
    ...(required === true ? ['Required.'] : []),
    ...(ifEmpty === 'deliberate' ? ['Must not be blank.'] : []),
    ...(ifEmpty === 'refused' && required !== true ? ['Must not be empty.'] : []),
    ...(variable === undefined ? [] : [`Environment variable: ${inlineCode(variable)}.`]),
    ...(reload === true ? ['Reloads.'] : []),
    ...(reload === 'workers' ? ['Reloads with workers.'] : []),
    ...(deprecated === undefined ? [] : [`Deprecated: ${deprecated}.`]),
    ...(aliases.length === 0 ? [] : [`Also read as ${aliases.map(inlineCode).join(', ')}.`]),
  ]
  return [help, ...notes].join(' ')
}

function inlineCode(text: string): string {
  return `\`${text}\``
}

function renderRow(cells: readonly string[]): string {
  return `| ${cells.map(escapeTableCell).join(' | ')} |`
}
