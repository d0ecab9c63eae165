import {
  type EmptyPolicy,
  defineField,
  type Field,
  type FieldOptions,
  type FieldKind,
} from '../../config/schema/field.ts'
import { parseHostPattern } from './host-pattern.ts'

const PATTERN_KIND: FieldKind<string> = {
  type: 'host',
  allowed: 'a host name such as app.example.com, or *.example.com for its direct subdomains',
  empty: '',
  json: { type: 'string' },
  parse(text, name) {
    if (text === '') return { value: '' }
    if (/:\d+$/.test(text))
      return { refused: `${name} must not include a port: a host name matches on every port` }
    const value = parseHostPattern(text)
    return value === undefined ? { refused: `${name} is not a valid host name` } : { value }
  },
  format: (value) => value,
}

const NAME_KIND: FieldKind<string> = {
  ...PATTERN_KIND,
  allowed: 'a host name such as piko.example.com',
  parse: (text, name) =>
    text.includes('*')
      ? { refused: `${name} must not be a wildcard` }
      : PATTERN_KIND.parse(text, name),
}

/** A setting that holds a host name or single-level wildcard, normalized by `parseHostPattern`. */
export function hostPattern(options: FieldOptions<string> & EmptyPolicy): Field<string> {
  return defineField(PATTERN_KIND, options)
}

/** Like `hostPattern`, but rejects wildcards. */
export function hostName(options: FieldOptions<string> & EmptyPolicy): Field<string> {
  return defineField(NAME_KIND, options)
}
