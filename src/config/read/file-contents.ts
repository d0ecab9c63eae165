import { unexpanded } from './expand-env.ts'
import type { Field } from '../schema/field.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import { readValueFile } from '../schema/secret-file.ts'
import { SecretText } from '../schema/secret-text.ts'
import type { Child } from '../schema/section.ts'
import { nameOf, originOfKey, type SettingPath } from './setting-path.ts'

/** Looks up where each value in a section came from. */
export interface SectionOrigins {
  settingPathOf(child: Child): SettingPath
  /** Returns the flag that set the value, as the user typed it. */
  flagOf(child: Child): string | undefined
}

interface Settling {
  readonly diagnostics: Diagnostics
  readonly origins: SectionOrigins
  /** If true, no files are opened. */
  readonly skips: boolean
}

/**
 * Stands in for a skipped file's content, so that validation sees a value that is set and long
 * enough.
 */
const UNREAD = '?'.repeat(1_024)

/**
 * Fills in the settings whose values are read from files (`orFile`). Returns the names of the
 * settings whose files were skipped.
 */
export function settleContents(
  children: readonly Child[],
  values: Record<string, unknown>,
  { diagnostics, origins, skips }: Settling,
): string[] {
  const unread: string[] = []
  for (const { file, content, field } of pairsOf(children)) {
    const path = values[file.key]
    if (typeof path !== 'string' || path === '') continue
    const winner = field.isEmpty(values[content.key]) ? 'file' : winnerOf(file, content, origins)
    if (winner === 'neither') {
      const sentence = `${content.name} and ${file.name} cannot both be set`
      diagnostics.report(origins.settingPathOf(file).path, sentence, originOf(file, origins))
    } else if (winner === 'content') {
      values[file.key] = ''
    } else if (skips) {
      values[content.key] = field.secret === true ? new SecretText(UNREAD) : UNREAD
      unread.push(content.name)
    } else {
      const value = readContent({ path, field, file }, diagnostics, origins)
      if (value !== undefined) values[content.key] = value
    }
  }
  return unread
}

/**
 * Decides between a setting and its `_file` variant if both are set. A flag overrides the
 * configuration file; otherwise they conflict.
 */
function winnerOf(file: Child, content: Child, origins: SectionOrigins) {
  const isFlag = origins.flagOf(file) !== undefined
  if (isFlag === (origins.flagOf(content) !== undefined)) return 'neither'
  return isFlag ? 'file' : 'content'
}

function readContent(
  { path, field, file }: { path: string; field: Field<unknown>; file: Child },
  diagnostics: Diagnostics,
  origins: SectionOrigins,
): unknown {
  const settingPath = origins.settingPathOf(file)
  const read = readValueFile(path)
  const variable = field.secret === true && 'text' in read ? unexpanded(read.text) : undefined
  if (variable !== undefined) {
    const sentence = `${nameOf(settingPath)} has ${variable}, but variables in referenced files are not expanded`
    diagnostics.report(settingPath.path, sentence, originOf(file, origins), { found: path })
    return undefined
  }
  const parsed = 'refused' in read ? read : field.parse(read.text, nameOf(settingPath))
  if ('refused' in parsed) {
    const sentence = 'refused' in read ? `${nameOf(settingPath)} ${read.refused}` : parsed.refused
    if (field.options.mayBeWiped === true) {
      diagnostics.warn(
        settingPath.path,
        `${sentence}; continuing without it`,
        originOf(file, origins),
      )
      return field.ofFile?.(path, '')
    }
    diagnostics.report(settingPath.path, sentence, originOf(file, origins), { found: path })
    return undefined
  }
  if ('refused' in read) return undefined
  const advice = field.advise?.(read.text)
  if (advice !== undefined) {
    diagnostics.warn(settingPath.path, `${nameOf(settingPath)} ${advice}`, originOf(file, origins))
  }
  const following = field.options.followsFile === true ? field.ofFile?.(path, read.text) : undefined
  return following ?? parsed.value
}

function originOf(child: Child, origins: SectionOrigins): Origin {
  const flag = origins.flagOf(child)
  if (flag !== undefined) return { flag }
  const settingPath = origins.settingPathOf(child)
  return settingPath.node === undefined ? originOfKey(settingPath) : { range: settingPath.node }
}

interface Pair {
  readonly file: Child
  readonly content: Child
  readonly field: Field<unknown>
}

function pairsOf(children: readonly Child[]): Pair[] {
  return children.flatMap((file) => {
    if (file.setting.node !== 'field' || file.setting.contentOf === undefined) return []
    const { contentOf } = file.setting
    const content = children.find(({ key }) => key === contentOf)
    if (content?.setting.node !== 'field') return []
    return [{ file, content, field: content.setting }]
  })
}
