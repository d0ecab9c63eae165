import { COMMA, isBlank, skipBlanks, trimBlanks } from './characters.ts'

/**
 * Header fields in the form of Node's `rawHeaders`: name, value, name, value, … in the order and
 * case received.
 *
 *     [ 'Host', 'a.example', 'accept', 'text/html', 'Accept', 'text/plain' ]
 *
 * Fields are not merged, so that they can be forwarded unchanged. A lookup walks over all of them,
 * which costs less than building a map for the dozen fields of a typical message.
 */
export type Fields = string[]

/**
 * Whether `name` equals `lowerName` in any case. Most comparisons end at the length or the first
 * letter; a lower-case copy of each name would cost more than all other work on a head.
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

/** The value of the first field of that name. */
export function fieldValue(fields: Readonly<Fields>, lowerName: string): string | undefined {
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) return fields[i + 1]
  }
  return undefined
}

/** The values of all fields of that name, in order. */
export function fieldValues(fields: Readonly<Fields>, lowerName: string): string[] {
  const values: string[] = []
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) values.push(fields[i + 1] as string)
  }
  return values
}

/** The number of fields with that name. */
export function fieldCount(fields: Readonly<Fields>, lowerName: string): number {
  let count = 0
  for (let i = 0; i < fields.length; i += 2) {
    if (isField(fields[i] as string, lowerName)) count += 1
  }
  return count
}

/** The fields without those of that name. */
export function withoutField(fields: Readonly<Fields>, lowerName: string): Fields {
  const kept: Fields = []
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    if (!isField(name, lowerName)) kept.push(name, fields[i + 1] as string)
  }
  return kept
}

/**
 * The members of a comma-separated field in all its lines, in lower case. Empty ones are skipped
 * at no more cost than other bytes: a value may consist of commas (RFC 9110 §5.6.1.2).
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

/** String.trim would also remove 0xa0, which is text here, not a blank (RFC 9110 §5.6.3). */
export function withoutBlanks(text: string): string {
  const start = skipBlanks(text, 0)
  return text.slice(start, trimBlanks(text, start, text.length))
}

/** The rest of a request line: two blanks, `HTTP/1.1` and the line end. */
const REQUEST_LINE_BYTES = 12
/** The rest of a field line: colon, blank and the line end. */
const FIELD_LINE_BYTES = 4
const LINE_END_BYTES = 2

/** The length of a request's head in bytes. */
export function requestHeadBytes(method: string, target: string, fields: Readonly<Fields>): number {
  const lines = (fields.length / 2) * FIELD_LINE_BYTES
  const requestLine = method.length + target.length + REQUEST_LINE_BYTES
  return requestLine + textBytes(fields) + lines + LINE_END_BYTES
}

/** The length of all names and values. */
export function textBytes(fields: Readonly<Fields>): number {
  let bytes = 0
  for (const text of fields) bytes += text.length
  return bytes
}
