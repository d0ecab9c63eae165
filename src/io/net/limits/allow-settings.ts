import type { EmptyPolicy, FieldOptions } from '../../config/schema/field.ts'
import { type List, list } from '../../config/schema/section.ts'
import { text } from '../../config/schema/text-fields.ts'
import { ALLOW_ENTRY_SYNTAX, validateAllowEntry } from './allow-list.ts'

/** A setting that holds AllowList entries. */
export function allowList(options: FieldOptions<readonly string[]> & EmptyPolicy): List<string> {
  const itemField = text({
    ifEmpty: 'harmless',
    help: 'Targets.',
    allowed: ALLOW_ENTRY_SYNTAX,
    check: validateAllowEntry,
  })
  return list({ of: itemField, ...options })
}
