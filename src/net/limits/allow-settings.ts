import type { Declared, FieldOptions } from '../../config/schema/field.ts'
import { type List, list } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { ALLOW_FORMS, allowEntryMistake } from './allow-list.ts'

/** A setting that holds AllowList entries. */
export function allowList(options: FieldOptions<readonly string[]> & Declared): List<string> {
  const of = text({
    ifEmpty: 'harmless',
    help: 'Targets.',
    allowed: ALLOW_FORMS,
    check: allowEntryMistake,
  })
  return list({ of, ...options })
}
