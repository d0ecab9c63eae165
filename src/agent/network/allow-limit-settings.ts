import { path } from '#io/config/schema/file-fields.ts'
import type { Diagnostic, LoadContext } from '#io/config/schema/section.ts'
import { readAllowLimitFile } from './read-allow-limit-file.ts'

export const allowLimitFile = path({
  ifEmpty: 'deliberate',
  variable: 'PIKO_ALLOW_LIMIT_FILE',
  help:
    'YAML file that narrows the allowlists of network listeners: a target must be allowed by ' +
    'both the listener and this file. Changes to its contents apply immediately.',
})

const SETTING = 'allow_limit_file'

/** Reports an unusable limit file. An agent would start, but deny every target. */
export function* checkAllowLimitFile(file: string): Iterable<Diagnostic> {
  if (file === '') return
  const content = readAllowLimitFile(file, undefined)
  if ('refused' in content)
    yield { at: SETTING, text: `allow limit file ${file} ${content.refused}` }
}

export function* getAllowLimitWarnings(
  file: string,
  { env, expandEnv }: LoadContext,
): Iterable<Diagnostic> {
  if (file === '') return
  const content = readAllowLimitFile(file, expandEnv ? env : undefined)
  for (const { entry, reason } of 'refused' in content ? [] : content.invalidEntries) {
    const text = `allow limit file ${file}: ${JSON.stringify(entry)} permits nothing: ${reason}`
    yield { at: SETTING, text }
  }
}
