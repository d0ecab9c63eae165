import type { Diagnostics } from '../diagnostics/diagnostics.ts'
import type { IfEmpty } from '../schema/field.ts'
import type { Setting } from '../schema/section.ts'
import type { FlagText } from './flags.ts'
import { nameOf, originOfKey, type SettingPath } from './setting-path.ts'
import type { Blank, YamlNode } from './yaml-tree.ts'

/** Reports settings that are present but empty, according to their `ifEmpty` policy. */
export class EmptyValues {
  private readonly diagnostics: Diagnostics
  /** Accept all empty values. Used for settings that were already accepted and stored. */
  private readonly isLenient: boolean

  constructor(diagnostics: Diagnostics, isLenient: boolean) {
    this.diagnostics = diagnostics
    this.isLenient = isLenient
  }

  /** Returns the effective `ifEmpty` policy for the setting at this path. */
  of({ options }: Setting, { isPrinted = false }: SettingPath): IfEmpty {
    const { ifEmpty = 'harmless' } = options
    if (this.isLenient) return 'harmless'
    return isPrinted && ifEmpty === 'refused' ? 'deliberate' : ifEmpty
  }

  /**
   * Reports empty flags, which scripts pass when a variable is unset. Returns true if any was
   * rejected.
   */
  refusesFlags(setting: Setting, settingPath: SettingPath, flags: readonly FlagText[]): boolean {
    const ifEmpty = this.of(setting, settingPath)
    if (ifEmpty === 'harmless') return false
    const effect = ifEmpty === 'deliberate' ? ' to run without it' : ''
    const remedy = isRequired(setting) ? '' : `, or leave the flag out${effect}`
    const empty = flags.filter(({ text }) => NO_MEMBERS.test(text))
    for (const { written } of empty) {
      const sentence = `${written} is empty; give a value${remedy}`
      this.diagnostics.report(settingPath.path, sentence, { flag: written })
    }
    return empty.length > 0
  }

  /**
   * Reports an accidentally empty value in the file: a template leaves a blank when a variable is
   * unset, and YAML swallows text starting with `&` or `#`. Returns true if the value was rejected.
   */
  refusesNode(setting: Setting, settingPath: SettingPath): boolean {
    const form = settingPath.node && emptyFormOf(settingPath.node, setting)
    if (form === undefined) return false
    const ifEmpty = this.of(setting, settingPath)
    if (form === '&' || form === '#') {
      if (ifEmpty === 'harmless' && !(setting.node === 'field' && setting.secret)) return false
      this.report(settingPath, `a value that begins with ${form} must be written in quotes`)
    } else if (ifEmpty === 'refused' || (ifEmpty === 'deliberate' && form === 'nothing')) {
      this.refuse(setting, settingPath)
    } else return false
    return true
  }

  /** Reports the setting as empty, with a hint that depends on its policy. */
  refuse(setting: Setting, settingPath: SettingPath): void {
    const isDeliberate = this.of(setting, settingPath) === 'deliberate'
    const remedy = isDeliberate ? noneOf(setting) : 'leave it out'
    this.report(settingPath, isRequired(setting) ? 'give a value' : `give a value, or ${remedy}`)
  }

  private report(settingPath: SettingPath, advice: string): void {
    const sentence = `${nameOf(settingPath)} is empty: ${advice}`
    this.diagnostics.report(settingPath.path, sentence, originOfKey(settingPath))
  }
}

const NO_MEMBERS = /^[\s,]*$/

/**
 * Classifies an empty node. `stated` means that the file explicitly sets an empty value. Returns
 * undefined if the node is not empty.
 */
function emptyFormOf(node: YamlNode, setting: Setting): Blank | 'stated' | undefined {
  if (node.kind === 'list') return node.items.length === 0 ? 'stated' : undefined
  if (node.kind === 'map') return node.entries.length === 0 ? 'stated' : undefined
  if (node.kind === 'null' || node.text === '') return node.blank ?? 'stated'
  const isBlank = setting.node === 'list' ? NO_MEMBERS.test(node.text) : node.text.trim() === ''
  return isBlank ? 'nothing' : undefined
}

function isRequired(setting: Setting): boolean {
  return setting.node !== 'section' && setting.options.required === true
}

/** Returns a hint on how to leave the setting empty on purpose. */
function noneOf(setting: Setting): string {
  if (setting.node !== 'field') {
    return `write ${setting.node === 'section' ? '{}' : '[]'} to run without it`
  }
  return 'value' in setting.parse('', '') ? 'write "" to run without it' : 'leave it out'
}
