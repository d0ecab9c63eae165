import { findUnexpandedVariable } from './expand-env.ts'
import type { Field } from '../schema/field.ts'
import type { Diagnostics, Origin } from '../diagnostics/diagnostics.ts'
import { readText } from '../schema/read-text.ts'
import { readValueFile } from '../schema/secret-file.ts'
import { SecretText } from '../schema/secret-text.ts'
import type { ChildSetting, List } from '../schema/section.ts'
import { getDisplayName, getKeyOrigin, type SettingPath } from './setting-path.ts'

/** Looks up where each value in a section came from. */
export interface SectionOrigins {
  getSettingPath(child: ChildSetting): SettingPath
  /** Returns the flag that set the value, as the user typed it. */
  getFlag(child: ChildSetting): string | undefined
}

interface FileContentOptions {
  readonly diagnostics: Diagnostics
  readonly origins: SectionOrigins
  /** If true, no files are opened. */
  readonly skipFiles: boolean
}

/**
 * Placeholder content for a file that was not read (`--skip-files`). It is long enough to pass
 * minimum-length validation.
 */
const SKIPPED_FILE_PLACEHOLDER = '?'.repeat(1_024)

/**
 * Fills in the settings whose values are read from files (`withFileVariant`). Returns the names of
 * the settings whose files were skipped.
 */
export function resolveFileContents(
  children: readonly ChildSetting[],
  values: Record<string, unknown>,
  { diagnostics, origins, skipFiles }: FileContentOptions,
): string[] {
  const skippedNames: string[] = []
  for (const { file, content, field } of findFileSettingPairs(children)) {
    const path = values[file.key]
    if (typeof path !== 'string' || path === '') continue
    const inlineValue = values[content.key]
    const isEmpty =
      field.node === 'list' ? (inlineValue as unknown[]).length === 0 : field.isEmpty(inlineValue)
    const winningSource = isEmpty ? 'file' : resolveConflict(file, content, origins)
    if (winningSource === 'neither') {
      const message = `${content.name} and ${file.name} cannot both be set`
      diagnostics.report(origins.getSettingPath(file).path, message, getOrigin(file, origins))
    } else if (winningSource === 'content') {
      values[file.key] = ''
    } else if (field.node === 'list') {
      values[content.key] = skipFiles
        ? []
        : readItems({ path, list: field, file }, diagnostics, origins)
    } else if (skipFiles) {
      values[content.key] =
        field.secret === true ? new SecretText(SKIPPED_FILE_PLACEHOLDER) : SKIPPED_FILE_PLACEHOLDER
      skippedNames.push(content.name)
    } else {
      const readResult = readValueFile(path)
      const value = parseContent({ path, field, file, readResult }, diagnostics, origins)
      if (value !== undefined) values[content.key] = value
    }
  }
  return skippedNames
}

/**
 * Decides between a setting and its `_file` variant if both are set. If exactly one of them comes
 * from a flag, that one wins. Otherwise the result is `neither`, which is an error.
 */
function resolveConflict(file: ChildSetting, content: ChildSetting, origins: SectionOrigins) {
  const isFileSetByFlag = origins.getFlag(file) !== undefined
  if (isFileSetByFlag === (origins.getFlag(content) !== undefined)) return 'neither'
  return isFileSetByFlag ? 'file' : 'content'
}

/** Reads the items of a list, one per line. Blank lines are ignored. */
function readItems(
  { path, list, file }: { path: string; list: List<unknown>; file: ChildSetting },
  diagnostics: Diagnostics,
  origins: SectionOrigins,
): unknown[] {
  const content = readText(path)
  const lines = 'refused' in content ? [] : content.text.split(/[\r\n]+/)
  const readResults =
    'refused' in content
      ? [content]
      : lines.filter((line) => line.trim() !== '').map((text) => ({ text }))
  return readResults.flatMap(
    (readResult) =>
      parseContent({ path, field: list.of, file, readResult }, diagnostics, origins) ?? [],
  )
}

interface FileContent {
  readonly path: string
  readonly field: Field<unknown>
  readonly file: ChildSetting
  readonly readResult: ReturnType<typeof readValueFile>
}

function parseContent(
  { path, field, file, readResult }: FileContent,
  diagnostics: Diagnostics,
  origins: SectionOrigins,
): unknown {
  const settingPath = origins.getSettingPath(file)
  const variable =
    field.secret === true && 'text' in readResult
      ? findUnexpandedVariable(readResult.text)
      : undefined
  if (variable !== undefined) {
    const message =
      `${getDisplayName(settingPath)} contains ${variable}, but variables in referenced ` +
      'files are not expanded'
    diagnostics.report(settingPath.path, message, getOrigin(file, origins), { found: path })
    return undefined
  }
  const parseResult =
    'refused' in readResult ? readResult : field.parse(readResult.text, getDisplayName(settingPath))
  if ('refused' in parseResult) {
    const message =
      'refused' in readResult
        ? `${getDisplayName(settingPath)} ${readResult.refused}`
        : parseResult.refused
    if (field.options.mayBeErased === true) {
      diagnostics.warn(
        settingPath.path,
        `${message}; continuing without it`,
        getOrigin(file, origins),
      )
      return field.fromFile?.(path, '')
    }
    diagnostics.report(settingPath.path, message, getOrigin(file, origins), { found: path })
    return undefined
  }
  if ('refused' in readResult) return undefined
  const warning = field.getWarning?.(readResult.text)
  if (warning !== undefined) {
    diagnostics.warn(
      settingPath.path,
      `${getDisplayName(settingPath)} ${warning}`,
      getOrigin(file, origins),
    )
  }
  const watchedValue =
    field.options.followsFile === true ? field.fromFile?.(path, readResult.text) : undefined
  return watchedValue ?? parseResult.value
}

function getOrigin(child: ChildSetting, origins: SectionOrigins): Origin {
  const flag = origins.getFlag(child)
  if (flag !== undefined) return { flag }
  const settingPath = origins.getSettingPath(child)
  return settingPath.node === undefined ? getKeyOrigin(settingPath) : { range: settingPath.node }
}

interface FileSettingPair {
  readonly file: ChildSetting
  readonly content: ChildSetting
  readonly field: Field<unknown> | List<unknown>
}

function findFileSettingPairs(children: readonly ChildSetting[]): FileSettingPair[] {
  return children.flatMap((file) => {
    if (file.setting.node !== 'field' || file.setting.contentOf === undefined) return []
    const { contentOf } = file.setting
    const content = children.find(({ key }) => key === contentOf)
    if (content?.setting.node !== 'field' && content?.setting.node !== 'list') return []
    return [{ file, content, field: content.setting }]
  })
}
