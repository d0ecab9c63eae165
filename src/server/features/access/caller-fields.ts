import type { Fields } from '../../../http/fields.ts'
import { isSpellingOf } from '../../edge/identity-fields.ts'
import type { RequestCaller } from '../../policy/access-method.ts'

/** In lower case. At an endpoint with rules only Piko sets them. */
export const CALLER_FIELDS = ['x-forwarded-user', 'x-forwarded-email', 'x-forwarded-groups']

/** Servers commonly refuse a longer field. */
export const VALUE_BYTES_MAX = 8_000

const NONE: Readonly<Fields> = []

/** The fields that name a caller. A value that is too long is left out: a part is another name. */
export function callerFields(caller: RequestCaller | undefined): Readonly<Fields> {
  if (caller === undefined) return NONE
  const { subject, email = '', groups = [] } = caller
  const fields: Fields = []
  const add = (name: string, value: string): void => {
    if (value !== '' && value.length <= VALUE_BYTES_MAX) fields.push(name, value)
  }
  add('X-Forwarded-User', escaped(subject))
  add('X-Forwarded-Email', escaped(email))
  add('X-Forwarded-Groups', wholeMembers(groups.map((group) => escaped(group)).join(',')))
  return fields
}

/** The fields without those of these names, however they are spelled. */
export function withoutSpellings(
  fields: Readonly<Fields>,
  lowerNames: readonly string[],
): Readonly<Fields> {
  let kept: Fields | undefined
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (lowerNames.some((lowerName) => isSpellingOf(name, lowerName))) kept ??= fields.slice(0, i)
    else kept?.push(name, fields[i + 1] as string)
  }
  return kept ?? fields
}

/** Percent-encodes what would end a field or a member of a list, or be trimmed or misread. */
function escaped(text: string): string {
  if (/^[\w.@:/+=|-]*$/.test(text)) return text
  return text.replaceAll(/[^ -~]+|[%,"]|^ | $/g, (found) =>
    Buffer.from(found).toString('hex').toUpperCase().replaceAll(/../g, '%$&'),
  )
}

function wholeMembers(list: string): string {
  if (list.length <= VALUE_BYTES_MAX) return list
  return list.slice(0, Math.max(0, list.lastIndexOf(',', VALUE_BYTES_MAX)))
}
