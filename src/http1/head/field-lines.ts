import { assert } from '../../std/assert.ts'
import { COLON, CR, isToken, LF, SP, TEXT_CLASS, TOKEN_CLASS } from '../../http/characters.ts'
import {
  isAllInClass,
  isWhitespace,
  skipWhitespace,
  skipClass,
  findTrimmedEnd,
} from '../../http/characters.ts'
import type { RawHeaders } from '../../http/headers.ts'
import { HttpViolation } from './violation.ts'

/**
 * The maximum number of fields in a request head or trailer section. The size limit alone would
 * allow thousands.
 */
export const FIELDS_MAX = 1_000

/** The maximum number of fields in a response head. Services are trusted more than clients. */
export const RESPONSE_FIELDS_MAX = 10_000

/**
 * Parses field lines (RFC 9112 §5) from index `from` to the end of `text`. The final CRLF is
 * optional. A single malformed line invalidates the whole message.
 *
 *     name ":" OWS value OWS CRLF
 *     └token┘      └text┘
 */
export function parseFieldLines(
  text: string,
  from: number,
  fieldsMax = FIELDS_MAX,
): RawHeaders | HttpViolation {
  const fields: RawHeaders = []
  let offset = from
  while (offset < text.length) {
    if (fields.length === 2 * fieldsMax) return new HttpViolation('too-many-fields')
    const nameEnd = skipClass(text, offset, TOKEN_CLASS)
    if (nameEnd === offset || text.charCodeAt(nameEnd) !== COLON) return nameViolation(text, offset)
    const start = skipWhitespace(text, nameEnd + 1)
    const lineEnd = skipClass(text, start, TEXT_CLASS)
    if (!isLineEnd(text, lineEnd)) return characterViolation(text, lineEnd)
    fields.push(
      text.slice(offset, nameEnd),
      text.slice(start, findTrimmedEnd(text, start, lineEnd)),
    )
    offset = lineEnd + 2
  }
  return fields
}

/**
 * Serializes fields as header lines. A name or value that could inject a line break fails an
 * assertion, since fields from peers were already validated when they were parsed.
 */
export function formatFieldLines(
  fields: Readonly<RawHeaders>,
  receivedLines?: ReceivedLines,
): string {
  if (receivedLines !== undefined) return receivedLines.format(fields)
  let text = ''
  for (let i = 0; i < fields.length; i += 2) {
    text += formatLine(fields[i] as string, fields[i + 1] as string)
  }
  return text
}

function formatLine(name: string, value: string): string {
  assert(isToken(name), 'a field name must be a token')
  assert(isAllInClass(value, TEXT_CLASS), 'a field value must not contain control characters')
  return `${name}: ${value}\r\n`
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

  private constructor(text: string, start: number, fields: Readonly<RawHeaders>) {
    this.text = text
    this.start = start
    this.fields = fields.slice()
  }

  /**
   * Wraps `fields`, which were parsed from `start` to the end of `text`. Returns undefined unless
   * every line is exactly `name: value` plus CRLF, so unusual whitespace is never forwarded.
   */
  static of(text: string, start: number, fields: Readonly<RawHeaders>): ReceivedLines | undefined {
    let offset = start
    for (let i = 0; i < fields.length; i += 2) {
      if (text.charCodeAt(offset + (fields[i] as string).length + 1) !== SP) return undefined
      offset += lineBytes(fields, i)
      if (text.charCodeAt(offset - 1) !== LF) return undefined
    }
    return new ReceivedLines(text, start, fields)
  }

  /** Serializes `fields`, reusing received lines where possible and validating all others. */
  format(fields: Readonly<RawHeaders>): string {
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
        lines += formatLine(name, value)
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
