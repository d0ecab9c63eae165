import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import { spokenName } from '../schema/names.ts'
import type { Range } from '../diagnostics/source-file.ts'
import type { YamlNode } from './yaml-tree.ts'

/** The setting being resolved: its path, plus its key and value in the file. */
export interface SettingPath {
  /** The YAML keys from the root. A list item is written `listeners[0]`. */
  readonly path: readonly string[]
  /** The range of the nearest key in the file at or above this setting. */
  readonly key?: Range | undefined
  readonly node?: YamlNode | undefined
  /**
   * Whether the enclosing section has all of its `printedKeys`, i.e. looks like generated output.
   */
  readonly isPrinted?: boolean
}

/** Returns the setting's name as used in messages, e.g. `bind addr`. */
export function nameOf({ path }: SettingPath): string {
  return path.length === 0 ? 'the file' : spokenName(path.at(-1) as string)
}

export function originOfKey({ key }: SettingPath): Origin {
  return key === undefined ? undefined : { range: key, hide: 'rest' }
}

/** The shape of the value that a setting expects. */
export interface Wanted {
  readonly shape: 'a section' | 'a list' | 'a list of single values' | 'a single value'
  readonly allowed: string
  readonly secret: boolean
}

const SHAPES = { text: 'a single value', null: 'nothing', list: 'a list', map: 'a section' }

export function reportShape(
  diagnostics: Diagnostics,
  settingPath: SettingPath,
  wanted: Wanted,
): void {
  const { node, path } = settingPath
  if (node === undefined) return
  const shape = path.length === 0 ? 'made of keys and values' : wanted.shape
  const origin = { range: node, hide: wanted.secret ? 'value' : 'nothing' } as const
  const details = { found: SHAPES[node.kind], allowed: wanted.allowed }
  diagnostics.report(path, `${nameOf(settingPath)} must be ${shape}`, origin, details)
}

export function reportMissing(diagnostics: Diagnostics, settingPath: SettingPath): void {
  diagnostics.report(settingPath.path, `missing ${nameOf(settingPath)}`, originOfKey(settingPath))
}
