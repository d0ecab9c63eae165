import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import { toDisplayName } from '../schema/names.ts'
import type { Range } from '../diagnostics/source-file.ts'
import type { YamlNode } from './yaml-tree.ts'

/** The setting being resolved: its path, plus its key and value in the file. */
export interface SettingPath {
  /** The YAML keys from the root. A list item is written `listeners[0]`. */
  readonly path: readonly string[]
  /**
   * The source range of this setting's YAML key or, if the file does not set it, of the closest
   * parent key.
   */
  readonly key?: Range | undefined
  readonly node?: YamlNode | undefined
  /**
   * Whether the enclosing section looks like the output of `piko config check`, because it contains
   * all of the section's `printedKeys`.
   */
  readonly isConfigCheckOutput?: boolean
}

/** Returns the setting's name as used in messages, e.g. `bind addr`. */
export function getDisplayName({ path }: SettingPath): string {
  return path.length === 0 ? 'the file' : toDisplayName(path.at(-1) as string)
}

export function getKeyOrigin({ key }: SettingPath): Origin {
  return key === undefined ? undefined : { range: key, hide: 'rest' }
}

/** The shape of the value that a setting expects. */
export interface ExpectedShape {
  readonly shape: 'a section' | 'a list' | 'a list of single values' | 'a single value'
  readonly allowed: string
  readonly secret: boolean
}

const SHAPES = { text: 'a single value', null: 'nothing', list: 'a list', map: 'a section' }

export function reportWrongShape(
  diagnostics: Diagnostics,
  settingPath: SettingPath,
  expected: ExpectedShape,
): void {
  const { node, path } = settingPath
  if (node === undefined) return
  const shape = path.length === 0 ? 'a map of keys and values' : expected.shape
  const origin = { range: node, hide: expected.secret ? 'value' : 'nothing' } as const
  const details = { found: SHAPES[node.kind], allowed: expected.allowed }
  diagnostics.report(path, `${getDisplayName(settingPath)} must be ${shape}`, origin, details)
}

export function reportMissing(diagnostics: Diagnostics, settingPath: SettingPath): void {
  diagnostics.report(
    settingPath.path,
    `missing ${getDisplayName(settingPath)}`,
    getKeyOrigin(settingPath),
  )
}
