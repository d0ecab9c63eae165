import { COMMA, isWhitespace, skipWhitespace, findTrimmedEnd } from './characters.ts'

/**
 * HTTP headers in the format of Node's `rawHeaders`: a flat array of alternating names and values,
 * in their original order and case.
 *
 *     [ 'Host', 'a.example', 'accept', 'text/html', 'Accept', 'text/plain' ]
 *
 * Duplicate headers are not merged, so they can be forwarded unchanged. Lookups are linear scans,
 * which is cheaper than building a map for the dozen headers of a typical message.
 */
export type RawHeaders = string[]

/**
 * Compares a header name with `lowerName` case-insensitively, without allocating. Most comparisons
 * fail on the length or first letter. Lowercasing every name would cost more than the rest of
 * header processing.
 */
export function isHeader(name: string, lowerName: string): boolean {
  const { length } = lowerName
  if (name.length !== length) return false
  for (let i = 0; i < length; i++) {
    const lowerCode = lowerName.charCodeAt(i)
    const code = name.charCodeAt(i)
    if (code === lowerCode) continue
    const isUpper = code >= UPPER_A && code <= UPPER_Z
    if (!isUpper || code + CASE_OFFSET !== lowerCode) return false
  }
  return true
}

const UPPER_A = 0x41
const UPPER_Z = 0x5a
const CASE_OFFSET = 0x20

/** Returns the value of the first header with the given name. */
export function headerValue(headers: Readonly<RawHeaders>, lowerName: string): string | undefined {
  for (let i = 0; i < headers.length; i += 2) {
    if (isHeader(headers[i] as string, lowerName)) return headers[i + 1]
  }
  return undefined
}

/** Returns the values of all headers with the given name, in order. */
export function headerValues(headers: Readonly<RawHeaders>, lowerName: string): string[] {
  const values: string[] = []
  for (let i = 0; i < headers.length; i += 2) {
    if (isHeader(headers[i] as string, lowerName)) values.push(headers[i + 1] as string)
  }
  return values
}

/** Counts the headers with the given name. */
export function headerCount(headers: Readonly<RawHeaders>, lowerName: string): number {
  let count = 0
  for (let i = 0; i < headers.length; i += 2) {
    if (isHeader(headers[i] as string, lowerName)) count += 1
  }
  return count
}

/** Returns a copy of `headers` with every header of the given name removed. */
export function withoutHeader(headers: Readonly<RawHeaders>, lowerName: string): RawHeaders {
  const remainingHeaders: RawHeaders = []
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    if (!isHeader(name, lowerName)) remainingHeaders.push(name, headers[i + 1] as string)
  }
  return remainingHeaders
}

/**
 * Returns the lowercased items of a comma-separated list header, across all its occurrences. Empty
 * items are skipped cheaply, because a value may consist entirely of commas (RFC 9110 §5.6.1.2).
 */
export function headerListItems(headers: Readonly<RawHeaders>, lowerName: string): string[] {
  const items: string[] = []
  for (let i = 0; i < headers.length; i += 2) {
    if (!isHeader(headers[i] as string, lowerName)) continue
    const value = headers[i + 1] as string
    for (let start = 0; start < value.length; start++) {
      const code = value.charCodeAt(start)
      if (code === COMMA || isWhitespace(code)) continue
      const commaIndex = value.indexOf(',', start)
      const end = commaIndex === -1 ? value.length : commaIndex
      items.push(value.slice(start, findTrimmedEnd(value, start, end)).toLowerCase())
      start = end
    }
  }
  return items
}

/**
 * Trims SP and HTAB. `String.trim` would also strip 0xa0, which is not whitespace in HTTP (RFC 9110
 * §5.6.3).
 */
export function trimWhitespace(text: string): string {
  const start = skipWhitespace(text, 0)
  return text.slice(start, findTrimmedEnd(text, start, text.length))
}

/** Fixed overhead of a request line: two spaces, `HTTP/1.1` and the CRLF. */
const REQUEST_LINE_OVERHEAD_BYTES = 12
/** Fixed overhead of a header line: colon, space and CRLF. */
const HEADER_LINE_OVERHEAD_BYTES = 4
const LINE_END_BYTES = 2

/** Returns the serialized size of a request head in bytes. */
export function requestHeadBytes(
  method: string,
  target: string,
  headers: Readonly<RawHeaders>,
): number {
  const lineOverheadBytes = (headers.length / 2) * HEADER_LINE_OVERHEAD_BYTES
  const requestLineBytes = method.length + target.length + REQUEST_LINE_OVERHEAD_BYTES
  return requestLineBytes + headerTextBytes(headers) + lineOverheadBytes + LINE_END_BYTES
}

/** Returns the total length of all header names and values. */
export function headerTextBytes(headers: Readonly<RawHeaders>): number {
  let bytes = 0
  for (const text of headers) bytes += text.length
  return bytes
}
