import { assert } from '#std/assert.ts'
import { COLON, CR, isToken, LF, SP, TEXT_CLASS, TOKEN_CLASS } from '../../http/characters.ts'
import { isFieldText, isWhitespace, skipClassBytes, toLatin1Bytes } from '../../http/characters.ts'
import type { RawHeaders } from '../../http/headers.ts'
import { HttpViolation } from './violation.ts'

/**
 * The maximum number of fields in a request head or trailer section. The size limit alone would
 * allow thousands.
 */
export const FIELDS_MAX = 1_000

/** The maximum number of fields in a response head. Services are trusted more than clients. */
export const RESPONSE_FIELDS_MAX = 10_000

export interface FieldSection {
  readonly headers: RawHeaders
  /**
   * Set only if every line is exactly `name: value` and CRLF, so unusual whitespace is never
   * forwarded.
   */
  readonly lines: ReceivedLines | undefined
}

/**
 * Parses field lines (RFC 9112 §5) from index `from` to the end of `text`. The final CRLF is
 * optional. A single malformed line invalidates the whole message. `bytes` must begin with
 * the bytes that `text` was decoded from.
 *
 *     name ":" OWS value OWS CRLF
 *     └token┘      └text┘
 */
export function parseFieldLines(
  text: string,
  from: number,
  fieldsMax = FIELDS_MAX,
  bytes = toLatin1Bytes(text),
): FieldSection | HttpViolation {
  const { length } = text
  const headers: RawHeaders = []
  let isCanonical = true
  let offset = from
  while (offset < length) {
    if (headers.length === 2 * fieldsMax) return new HttpViolation('too-many-fields')
    const nameEnd = skipClassBytes(bytes, offset, length, TOKEN_CLASS)
    if (nameEnd === offset || nameEnd === length || bytes[nameEnd] !== COLON)
      return nameViolation(text, offset)
    const lineEnd = skipClassBytes(bytes, nameEnd + 1, length, TEXT_CLASS)
    const hasCrlf = lineEnd + 1 < length && bytes[lineEnd] === CR && bytes[lineEnd + 1] === LF
    if (!hasCrlf && lineEnd < length) return characterViolation(text, lineEnd)
    let start = nameEnd + 1
    let end = lineEnd
    while (start < end && isWhitespace(bytes[start] as number)) start += 1
    while (start < end && isWhitespace(bytes[end - 1] as number)) end -= 1
    isCanonical &&= hasCrlf && end === lineEnd && start === nameEnd + 2 && bytes[start - 1] === SP
    headers[headers.length] = text.slice(offset, nameEnd)
    headers[headers.length] = text.slice(start, end)
    offset = lineEnd + 2
  }
  return { headers, lines: isCanonical ? new ReceivedLines(text, from, headers) : undefined }
}

/**
 * Serializes fields as header lines. A name or value that could inject a line break fails an
 * assertion, since fields from peers were already validated when they were parsed.
 */
export function formatFieldLines(
  fields: Readonly<RawHeaders>,
  receivedLines?: ReceivedLines,
  formatField = formatLine,
): string {
  if (receivedLines !== undefined) return receivedLines.format(fields, formatField)
  let text = ''
  for (let i = 0; i < fields.length; i += 2) {
    text += formatField(fields[i] as string, fields[i + 1] as string)
  }
  return text
}

function formatLine(name: string, value: string): string {
  assert(isToken(name), 'a field name must be a token')
  return `${name}: ${checkFieldValue(value)}\r\n`
}

/** Returns `value`, after asserting that it cannot inject a line break. */
export function checkFieldValue(value: string): string {
  assert(isFieldText(value), 'a field value must not contain control characters')
  return value
}

/**
 * How many received headers to look ahead when matching an outgoing header to its original line.
 */
const LOOKAHEAD_FIELDS_MAX = 2

/** Fixed overhead of a field line: colon, space and CRLF. */
const LINE_OVERHEAD_BYTES = 4

/**
 * The raw, already validated field lines of a received head. A proxy forwards most lines unchanged,
 * and slicing the original text is cheaper than validating and concatenating each name and value
 * again.
 *
 *     received   Host  Accept  Cookie  Connection  Priority
 *     sent       Host  Accept  Cookie              Priority  X-Forwarded-For
 *                └───── a slice ─────┘             └ slice ┘ └─ formatted ─┘
 *
 * This is purely an optimization: the output depends only on the fields passed to `format`.
 */
export class ReceivedLines {
  private readonly text: string
  private readonly start: number
  /**
   * A copy of the parsed headers, so that later changes to the head cannot cause a stale line to be
   * sent.
   */
  private readonly fields: Readonly<RawHeaders>

  /** `fields` were parsed from `start` to the end of `text`. */
  constructor(text: string, start: number, fields: Readonly<RawHeaders>) {
    this.text = text
    this.start = start
    this.fields = fields.slice()
  }

  /** Serializes `fields`, reusing received lines where possible and formatting all others. */
  format(fields: Readonly<RawHeaders>, formatField: typeof formatLine): string {
    let lines = ''
    // [start, end) is the run of received lines being reused. `nextFieldIndex` is the index of the
    // first received header after that run.
    let start = this.start
    let end = start
    let nextFieldIndex = 0
    for (let i = 0; i < fields.length; i += 2) {
      const name = fields[i] as string
      const value = fields[i + 1] as string
      const matchIndex = this.indexOf(name, value, nextFieldIndex)
      if (matchIndex !== nextFieldIndex) {
        lines += this.text.slice(start, end)
        for (; nextFieldIndex < matchIndex; nextFieldIndex += 2)
          end += lineBytes(this.fields, nextFieldIndex)
        start = end
      }
      if (matchIndex === -1) {
        lines += formatField(name, value)
      } else {
        end += lineBytes(fields, i)
        nextFieldIndex += 2
      }
    }
    return lines + this.text.slice(start, end)
  }

  private indexOf(name: string, value: string, from: number): number {
    const { fields } = this
    const lastIndex = Math.min(fields.length - 2, from + 2 * LOOKAHEAD_FIELDS_MAX)
    for (let i = from; i <= lastIndex; i += 2) {
      if (fields[i] === name && fields[i + 1] === value) return i
    }
    return -1
  }
}

function lineBytes(fields: Readonly<RawHeaders>, index: number): number {
  return (
    (fields[index] as string).length + (fields[index + 1] as string).length + LINE_OVERHEAD_BYTES
  )
}

/** Whether a line ends at `offset`: at a CRLF or at the end of the section. */
export function isLineEnd(text: string, offset: number): boolean {
  if (offset === text.length) return true
  return text.charCodeAt(offset) === CR && text.charCodeAt(offset + 1) === LF
}

/** Returns the violation for the forbidden character at index `offset`. */
export function characterViolation(text: string, offset: number): HttpViolation {
  return new HttpViolation(text.charCodeAt(offset) === LF ? 'bare-line-feed' : 'control-character')
}

function nameViolation(text: string, lineStart: number): HttpViolation {
  return new HttpViolation(
    isWhitespace(text.charCodeAt(lineStart)) ? 'folded-line' : 'bad-field-name',
  )
}
