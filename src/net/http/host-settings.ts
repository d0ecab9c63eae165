import {
  type EmptyPolicy,
  defineField,
  type Field,
  type FieldOptions,
  type FieldKind,
} from '../../config/schema/field.ts'
import { parseHostPattern } from './host-pattern.ts'

/** A setting that holds a host name or single-level wildcard, normalized by `parseHostPattern`. */
export function hostPattern(options: FieldOptions<string> & EmptyPolicy): Field<string> {
  const kind: FieldKind<string> = {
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
  return defineField(kind, options)
}
