import { formatDefaultValue } from '#io/config/describe/value-text.ts'
import {
  getChildren,
  type LeafSetting,
  type Section,
  walkLeaves,
} from '#io/config/schema/section.ts'

/** The settings under one heading of a reference page: a section, or an entry of a list. */
export interface Block {
  /** The YAML path from the root of the file. */
  readonly path: readonly string[]
  readonly isList: boolean
  readonly help: string | undefined
  readonly rows: readonly Row[]
  /** The names of the nested sections that have blocks of their own. */
  readonly subsections: readonly string[]
}

/** A setting, as the reference describes it. */
export interface Row {
  /** The YAML path within the block. */
  readonly name: string
  readonly flag: string | undefined
  readonly type: string
  readonly defaultValue: string | undefined
  readonly meaning: string
}

/** A nested section with fewer settings stays in its parent's table. */
const BLOCK_ROWS_MIN = 3

/** Splits a configuration into blocks, each followed by the blocks nested in it. */
export function splitIntoBlocks(root: Section): Block[] {
  return splitSection(root, { path: [], isList: false, help: undefined }, [...walkLeaves(root)])
}

/** `leaves` are all settings under `section`, with their paths from the root. */
function splitSection(
  section: Section,
  block: Pick<Block, 'path' | 'isList' | 'help'>,
  leaves: readonly LeafSetting[],
): Block[] {
  const depth = block.path.length
  const rows: LeafSetting[] = []
  const subsections: string[] = []
  const nested: Block[] = []
  for (const { name, setting } of getChildren(section)) {
    const children = leaves.filter(({ path }) => path[depth] === name)
    if (setting.node === 'section' && (depth === 0 || children.length >= BLOCK_ROWS_MIN)) {
      const { help } = setting.options
      subsections.push(name)
      nested.push(
        ...splitSection(setting, { path: [...block.path, name], isList: false, help }, children),
      )
    } else rows.push(...children)
  }
  return [
    { ...block, subsections, rows: rows.map((leaf) => describeRow(leaf, depth)) },
    ...rows.flatMap(splitList),
    ...nested,
  ]
}

function splitList({ path, setting }: LeafSetting): Block[] {
  if (setting.node !== 'items') return []
  const leaves = [...walkLeaves(setting.of, { path, yamlOnly: true })]
  return splitSection(setting.of, { path, isList: true, help: undefined }, leaves)
}

function describeRow(leaf: LeafSetting, depth: number): Row {
  const { path, flag, setting } = leaf
  return {
    name: path.slice(depth).join('.'),
    flag,
    type: formatType(setting),
    defaultValue: formatDefaultValue(setting),
    meaning: [setting.options.help, ...listNotes(leaf)].join(' '),
  }
}

function formatType(setting: LeafSetting['setting']): string {
  if (setting.node === 'items') return 'list of sections'
  if (setting.node === 'list') return `list of ${setting.of.type}`
  const { choices, type, range = '', options } = setting
  const limits = range === ' of at least 0' ? '' : range
  const unit = options.unit === undefined ? '' : ` (${options.unit})`
  return choices?.map((choice) => `\`${choice}\``).join(', ') ?? `${type}${unit}${limits}`
}

function listNotes({ setting, reload }: LeafSetting): string[] {
  const { required = false, deprecated, variable, ifEmpty, aliases = [] } = setting.options
  const hasDefault = formatDefaultValue(setting) !== undefined
  const isNumber = setting.node === 'field' && setting.empty === 0
  const aliasList = aliases.map((alias) => `\`${alias}\``).join(', ')
  return [
    ...(required && !hasDefault ? ['Required.'] : []),
    ...(required && isNumber ? ['Must not be 0.'] : []),
    ...(ifEmpty === 'deliberate' ? ['Must not be blank.'] : []),
    ...(ifEmpty === 'refused' && !required ? ['Must not be empty.'] : []),
    ...(variable === undefined ? [] : [`Environment variable: \`${variable}\`.`]),
    ...(reload === true ? ['Reloads.'] : []),
    ...(reload === 'workers' ? ['Reloads with workers.'] : []),
    ...(deprecated === undefined ? [] : [`Deprecated: ${deprecated}.`]),
    ...(aliases.length === 0 ? [] : [`Also read as ${aliasList}.`]),
  ]
}
