import { findClosestMatch } from '../diagnostics/nearest.ts'
import { type ChildSetting, getChildren, walkLeaves, type Section } from '../schema/section.ts'

/** Looks up a section's settings by YAML key, including legacy aliases. */
export class KnownKeys {
  readonly children: readonly ChildSetting[]
  private readonly byName = new Map<string, ChildSetting>()

  constructor(section: Section) {
    this.children = getChildren(section)
    for (const child of this.children) {
      for (const name of [child.name, ...(child.setting.options.aliases ?? [])]) {
        this.byName.set(name, child)
      }
    }
  }

  get names(): readonly string[] {
    return this.children.map(({ name }) => name)
  }

  find(name: string): ChildSetting | undefined {
    return this.byName.get(name)
  }

  /**
   * Suggests a replacement for an unknown key: a similar key in this section, or the same key in
   * one or two other sections.
   */
  suggestKey(name: string, root: Section): string | undefined {
    const similarName = findClosestMatch(name, this.names)
    if (similarName !== undefined) return similarName
    const matchesElsewhere = [...walkLeaves(root)].filter(({ path }) => path.at(-1) === name)
    if (matchesElsewhere.length === 0 || matchesElsewhere.length > 2) return undefined
    return matchesElsewhere.map(({ path }) => path.join('.')).join(' or ')
  }
}

/** Returns the YAML keys of all secrets under `root`. Source lines with these keys are masked. */
export function getSecretNames(root: Section): string[] {
  return getChildren(root).flatMap(({ name, setting }) => {
    if (setting.node === 'section') return getSecretNames(setting)
    if (setting.node === 'items') return getSecretNames(setting.of)
    const field = setting.node === 'list' ? setting.of : setting
    return field.secret === true ? [name].concat(setting.options.aliases ?? []) : []
  })
}

export function containsSecrets(section: Section): boolean {
  return getSecretNames(section).length > 0
}
