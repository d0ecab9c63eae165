import { assert } from '../../std/assert.ts'
import { COLON, CR, LF, TEXT, TOKEN } from '../../http/characters.ts'
import { isAllOfClass, isBlank, skipBlanks, skipClass, trimBlanks } from '../../http/characters.ts'
import type { Fields } from '../../http/fields.ts'
import { HttpViolation } from './violation.ts'

/**
 * The maximum number of fields in a request head or trailer section. The limit in bytes alone would
 * allow thousands.
 */
export const FIELDS_MAX = 1_000

/** The maximum number of fields in a response head. Services are trusted more than clients. */
export const RESPONSE_FIELDS_MAX = 10_000

/**
 * Reads field lines (RFC 9112 §5) from `from` to the end of the text, where the last CRLF may be
 * missing. One malformed line refuses the message.
 *
 *     name ":" OWS value OWS CRLF
 *     └token┘      └text┘
 */
export function parseFieldLines(
  text: string,
  from: number,
  fieldsMax = FIELDS_MAX,
): Fields | HttpViolation {
  const fields: Fields = []
  let at = from
  while (at < text.length) {
    if (fields.length === 2 * fieldsMax) return new HttpViolation('too-many-fields')
    const nameEnd = skipClass(text, at, TOKEN)
    if (nameEnd === at || text.charCodeAt(nameEnd) !== COLON) return badName(text, at)
    const start = skipBlanks(text, nameEnd + 1)
    const lineEnd = skipClass(text, start, TEXT)
    if (!isLineEnd(text, lineEnd)) return badCharacter(text, lineEnd)
    fields.push(text.slice(at, nameEnd), text.slice(start, trimBlanks(text, start, lineEnd)))
    at = lineEnd + 2
  }
  return fields
}

/**
 * Writes fields as lines. Asserts on a name or value that could break a line: fields from peers
 * were checked when they were read.
 */
export function formatFieldLines(fields: Readonly<Fields>): string {
  let text = ''
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    assert(name !== '' && isAllOfClass(name, TOKEN), 'a field name is a token')
    assert(isAllOfClass(value, TEXT), 'a field value has no control characters')
    text += `${name}: ${value}\r\n`
  }
  return text
}

/** Whether a line ends at `at`: at a CRLF or at the end of the section. */
export function isLineEnd(text: string, at: number): boolean {
  if (at === text.length) return true
  return text.charCodeAt(at) === CR && text.charCodeAt(at + 1) === LF
}

/** The violation for a character that no line may contain. */
export function badCharacter(text: string, at: number): HttpViolation {
  return new HttpViolation(text.charCodeAt(at) === LF ? 'bare-line-feed' : 'control-character')
}

function badName(text: string, lineStart: number): HttpViolation {
  return new HttpViolation(isBlank(text.charCodeAt(lineStart)) ? 'folded-line' : 'bad-field-name')
}
