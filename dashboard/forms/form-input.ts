import { parseByteSize } from '#io/config/schema/byte-size.ts'
import { MASK } from '#std/mask-url.ts'
import type { FormField, FormOperation, Value, Values } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'

/** The text of each field that the user has edited, by field name. */
export type Edits = Readonly<Record<string, string>>

/** Converts a value to the text of its input. A map has one `name: value` pair per line. */
export function formatInput(value: Value | undefined): string {
  if (value === undefined || value === false) return ''
  if (typeof value !== 'object') return String(value)
  if (Array.isArray(value)) return value.join(', ')
  return Object.entries(value as Record<string, string[]>)
    .flatMap(([name, items]) => items.map((item) => `${name}: ${item}`))
    .join('\n')
}

export function getLabel(spec: FormSpec, name: string): string {
  return spec.fields?.[name]?.label ?? name
}

/** Whether a field must be filled in. A set of checkboxes is valid with none selected. */
export function isRequired(spec: FormSpec, field: FormField): boolean {
  return spec.fields?.[field.name]?.isRequired ?? (field.isRequired && !field.schema.items?.enum)
}

/**
 * Returns the values to send, or throws an error that names the invalid field. A PATCH contains
 * only the changed fields, so values that the API masks or omits are preserved.
 */
export function readValues(spec: FormSpec, operation: FormOperation, edits: Edits): Values {
  const values = { ...spec.fixed }
  const unset: string[] = []
  const isPatch = operation.method === 'PATCH'
  for (const field of operation.fields) {
    const { name } = field
    const initialText = formatInput(spec.initial?.[name])
    const text = edits[name] ?? initialText
    if (name in values || (isPatch && text === initialText)) continue
    const label = getLabel(spec, name)
    if (text === '' && isRequired(spec, field)) throw new Error(`fill in "${label}"`)
    if (isPatch && initialText.includes(MASK) && text.includes(MASK))
      throw new Error(`in "${label}", ${MASK} stands for a hidden secret; enter the whole value`)
    if (text.includes('PRIVATE KEY-----'))
      throw new Error(`"${label}" contains a private key; enter only the public part`)
    const bytes = spec.fields?.[name]?.isByteSize ? parseByteSize(text.trim()) : undefined
    const value = bytes ?? parseInput(field, text, label)
    if (value !== undefined) values[name] = value
    else if (isPatch) unset.push(name)
  }
  if (unset.length > 0) values['unset'] = unset
  if (isPatch && Object.keys(values).length === Object.keys(spec.fixed ?? {}).length)
    throw new Error('change at least one field')
  return spec.prepare?.(values) ?? values
}

function parseInput({ schema }: FormField, text: string, label: string): Value | undefined {
  if (text === '') return schema.items?.enum && []
  // Treating blank input as "not set" could silently drop a restriction.
  if (/^[\s,]+$/.test(text)) throw new Error(`"${label}" is blank; enter a value or clear it`)
  if (schema.type === 'boolean') return true
  if (schema.type === 'array') return split(text, ',')
  if (schema.type === 'object') return parsePairs(text, label)
  if (schema.type !== 'integer') return text.trim()
  if (!/^\d{1,15}$/.test(text.trim())) throw new Error(`"${label}" must be a whole number`)
  return Number(text)
}

function parsePairs(text: string, label: string): Value {
  const pairs = new Map<string, string[]>()
  for (const line of split(text, '\n')) {
    const [, name, value = ''] = /^(.+?): +(.+)$/.exec(line) ?? []
    if (name === undefined) throw new Error(`"${label}" takes one "name: value" pair per line`)
    pairs.set(name, [...(pairs.get(name) ?? []), value])
  }
  return Object.fromEntries(pairs)
}

function split(text: string, separator: string): string[] {
  return text.split(separator).flatMap((part) => part.trim() || [])
}
