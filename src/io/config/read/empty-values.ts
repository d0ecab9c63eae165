import type { Diagnostics } from '../diagnostics/diagnostics.ts'
import type { IfEmpty } from '../schema/field.ts'
import type { Setting } from '../schema/section.ts'
import type { FlagOccurrence } from './flags.ts'
import { getDisplayName, getKeyOrigin, type SettingPath } from './setting-path.ts'
import type { BlankReason, YamlNode } from './yaml-tree.ts'

/** Reports settings that are present but empty, according to their `ifEmpty` policy. */
export class EmptyValueChecker {
  private readonly diagnostics: Diagnostics
  /**
   * If true, all empty values are accepted. Used for settings that were validated and stored
   * earlier.
   */
  private readonly isLenient: boolean

  constructor(diagnostics: Diagnostics, isLenient: boolean) {
    this.diagnostics = diagnostics
    this.isLenient = isLenient
  }

  /** Returns the effective `ifEmpty` policy for the setting at this path. */
  getPolicy({ options }: Setting, { isConfigCheckOutput = false }: SettingPath): IfEmpty {
    const { ifEmpty = 'harmless' } = options
    if (this.isLenient) return 'harmless'
    return isConfigCheckOutput && ifEmpty === 'refused' ? 'deliberate' : ifEmpty
  }

  /**
   * Reports empty flags, which scripts pass when a variable is unset. Returns true if any was
   * rejected.
   */
  rejectEmptyFlags(
    setting: Setting,
    settingPath: SettingPath,
    flags: readonly FlagOccurrence[],
  ): boolean {
    const ifEmpty = this.getPolicy(setting, settingPath)
    if (ifEmpty === 'harmless') return false
    const hintSuffix = ifEmpty === 'deliberate' ? ' to run without it' : ''
    const hint = isRequired(setting) ? '' : `, or omit the flag${hintSuffix}`
    const emptyFlags = flags.filter(({ text }) => EMPTY_LIST_PATTERN.test(text))
    for (const { rawName } of emptyFlags) {
      const message = `${rawName} is empty; provide a value${hint}`
      this.diagnostics.report(settingPath.path, message, { flag: rawName })
    }
    return emptyFlags.length > 0
  }

  /**
   * Reports a value in the file that is probably empty by accident, and returns true if the value
   * was rejected. Values become empty by accident when a template variable is unset, or when YAML
   * reads text starting with `&` or `#` as an anchor or comment.
   */
  rejectEmptyNode(setting: Setting, settingPath: SettingPath): boolean {
    const emptyKind = settingPath.node && classifyEmpty(settingPath.node, setting)
    if (emptyKind === undefined) return false
    const ifEmpty = this.getPolicy(setting, settingPath)
    if (emptyKind === '&' || emptyKind === '#') {
      if (ifEmpty === 'harmless' && !(setting.node === 'field' && setting.secret)) return false
      this.report(settingPath, `a value that begins with ${emptyKind} must be written in quotes`)
    } else if (ifEmpty === 'refused' || (ifEmpty === 'deliberate' && emptyKind === 'nothing')) {
      this.reportEmpty(setting, settingPath)
    } else return false
    return true
  }

  /** Reports the setting as empty, with a hint that depends on its policy. */
  reportEmpty(setting: Setting, settingPath: SettingPath): void {
    const isDeliberate = this.getPolicy(setting, settingPath) === 'deliberate'
    const hint = isDeliberate ? explicitEmptyHint(setting) : 'leave it out'
    this.report(settingPath, isRequired(setting) ? 'give a value' : `give a value, or ${hint}`)
  }

  private report(settingPath: SettingPath, hint: string): void {
    const message = `${getDisplayName(settingPath)} is empty: ${hint}`
    this.diagnostics.report(settingPath.path, message, getKeyOrigin(settingPath))
  }
}

const EMPTY_LIST_PATTERN = /^[\s,]*$/

/**
 * Classifies why a YAML value is empty. `stated` means an explicit empty value, such as `""` or
 * `[]`. Returns undefined if the value is not empty.
 */
function classifyEmpty(node: YamlNode, setting: Setting): BlankReason | 'stated' | undefined {
  if (node.kind === 'list') return node.items.length === 0 ? 'stated' : undefined
  if (node.kind === 'map') return node.entries.length === 0 ? 'stated' : undefined
  if (node.kind === 'null' || node.text === '') return node.blank ?? 'stated'
  const isBlank =
    setting.node === 'list' ? EMPTY_LIST_PATTERN.test(node.text) : node.text.trim() === ''
  return isBlank ? 'nothing' : undefined
}

function isRequired(setting: Setting): boolean {
  return setting.node !== 'section' && setting.options.required === true
}

/** Returns a hint on how to leave the setting empty on purpose. */
function explicitEmptyHint(setting: Setting): string {
  if (setting.node !== 'field') {
    return `write ${setting.node === 'section' ? '{}' : '[]'} to run without it`
  }
  return 'value' in setting.parse('', '') ? 'write "" to run without it' : 'leave it out'
}
