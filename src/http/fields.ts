import { COMMA, isBlank, skipBlanks, trimBlanks } from './characters.ts'

/**
 * HTTP headers in the format of Node's `rawHeaders`: a flat array of alternating names and values,
 * in their original order and case.
 *
 *     [ 'Host', 'a.example', 'accept', 'text/html', 'Accept', 'text/plain' ]
 *
 * Duplicate headers are not merged, so they can be forwarded unchanged. Lookups are linear scans,
 * which is cheaper than building a map for the dozen headers of a typical message.
 */
export type Fields = string[]

/**
 * Compares `name` with `lowerName` case-insensitively, without allocating. Most comparisons fail on
 * the length or first letter; lowercasing every name would cost more than all other head
 * processing.
 */
export function isField(name: string, lowerName: string): boolean {
  const { length } = lowerName
  if (name.length !== length) return false
  for (let i = 0; i < length; i++) {
    const lower = lowerName.charCodeAt(i)
    const code = name.charCodeAt(i)
    if (code === lower) continue
    const isUpper = code >= UPPER_A && code <= UPPER_Z
    if (!isUpper || code + TO_LOWER !== lower) return false
  }
  return true
}

const UPPER_A = 0x41
const UPPER_Z = 0x5a
const TO_LOWER = 0x20

/** Returns the value of the first header with the given name. */
export function fieldValue(fields: Readonly<Fields>, lowerName: string): string | undefined {
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) return fields[i + 1]
  }
  return undefined
}

/** Returns the values of all headers with the given name, in order. */
export function fieldValues(fields: Readonly<Fields>, lowerName: string): string[] {
  const values: string[] = []
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) values.push(fields[i + 1] as string)
  }
  return values
}

/** Counts the headers with the given name. */
export function fieldCount(fields: Readonly<Fields>, lowerName: string): number {
  let count = 0
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) count += 1
  }
  return count
}

/** Returns a copy of `headers` with every header of the given name removed. */
export function withoutField(fields: Readonly<Fields>, lowerName: string): Fields {
  const kept: Fields = []
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (!isField(name, lowerName)) kept.push(name, fields[i + 1] as string)
  }
  return kept
}

/**
 * Returns the lowercased items of a comma-separated list header, across all its occurrences. Empty
 * items are skipped cheaply, because a value may consist entirely of commas (RFC 9110 §5.6.1.2).
 */
export function listMembers(fields: Readonly<Fields>, lowerName: string): string[] {
  const members: string[] = []
  for (let i = 0; i < fields.length; i += 2) {
    if (!isField(fields[i] as string, lowerName)) continue
    const value = fields[i + 1] as string
    for (let start = 0; start < value.length; start++) {
      const code = value.charCodeAt(start)
      if (code === COMMA || isBlank(code)) continue
      const comma = value.indexOf(',', start)
      const end = comma === -1 ? value.length : comma
      members.push(value.slice(start, trimBlanks(value, start, end)).toLowerCase())
      start = end
    }
  }
  return members
}

/**
 * Trims SP and HTAB. `String.trim` would also strip 0xa0, which is not whitespace in HTTP (RFC 9110
 * §5.6.3).
 */
export function withoutBlanks(text: string): string {
  const start = skipBlanks(text, 0)
  return text.slice(start, trimBlanks(text, start, text.length))
}

/** Fixed overhead of a request line: two spaces, `HTTP/1.1` and the CRLF. */
const REQUEST_LINE_BYTES = 12
/** Fixed overhead of a header line: colon, space and CRLF. */
const FIELD_LINE_BYTES = 4
const LINE_END_BYTES = 2

/** Returns the serialized size of a request head in bytes. */
export function requestHeadBytes(method: string, target: string, fields: Readonly<Fields>): number {
  const lines = (fields.length / 2) * FIELD_LINE_BYTES
  const requestLine = method.length + target.length + REQUEST_LINE_BYTES
  return requestLine + textBytes(fields) + lines + LINE_END_BYTES
}

/** Returns the total length of all header names and values. */
export function textBytes(fields: Readonly<Fields>): number {
  let bytes = 0
  for (const text of fields) bytes += text.length
  return bytes
}
