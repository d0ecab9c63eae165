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
    allowed: 'a host name such as app.example.com, or *.example.com for the names directly below',
    empty: '',
    json: { type: 'string' },
    parse(text, name) {
      if (text === '') return { value: '' }
      if (/:\d+$/.test(text)) return { refused: `${name} has a port: a host counts on every port` }
      const value = parseHostPattern(text)
      return value === undefined ? { refused: `${name} is not a host name` } : { value }
    },
    format: (value) => value,
  }
  return defineField(kind, options)
}
