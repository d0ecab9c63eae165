import {
  COLON,
  isWhitespace,
  skipWhitespace,
  skipClass,
  TOKEN_CLASS,
  findTrimmedEnd,
} from '../http/characters.ts'
import { type RawHeaders, isHeader } from '../http/headers.ts'

/**
 * Some legacy services send response heads that are malformed but unambiguous. This file normalizes
 * them to RFC 9112 syntax, so that the strict parser can read them.
 */

/**
 * Headers that determine where a message ends. Syntax errors in these headers are never repaired.
 */
const FRAMING_FIELDS: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'transfer-encoding',
  'upgrade',
])

/** The result of repairing a head that the strict parser rejected. */
export interface RepairedHead {
  /** The repaired lines, each terminated by CRLF. */
  readonly text: string
  /**
   * The input after the end of the head, which belongs to the body. Undefined if the head took up
   * the whole input.
   */
  readonly textAfterHead: string | undefined
  /** Whether any line, including the terminating empty line, ended with a bare LF. */
  readonly hadBareLineFeed: boolean
}

/**
 * Repairs bare LF line endings (RFC 9112 §2.2), obsolete line folding (§5.2: each fold becomes a
 * space) and whitespace before a colon (§5.1). Returns undefined if the fold or whitespace is in a
 * framing field, or if a continuation line has no field to continue. The result may still be
 * malformed in other ways.
 */
export function repairResponseHead(text: string): RepairedHead | undefined {
  const end = /\n\r?\n/.exec(text)
  const head = end === null ? text : text.slice(0, end.index + 1)
  const textAfterHead = end === null ? undefined : text.slice(end.index + end[0].length)
  const [statusLine = '', ...lines] = head.split(/\r?\n/).slice(0, -1)
  const repairedLines = [statusLine]
  let mayFold = false
  for (const line of lines) {
    if (isWhitespace(line.charCodeAt(0))) {
      if (!mayFold) return undefined
      repairedLines.push(
        ' ',
        line.slice(skipWhitespace(line, 0), findTrimmedEnd(line, 0, line.length)),
      )
      continue
    }
    const nameEnd = skipClass(line, 0, TOKEN_CLASS)
    const colonIndex = skipWhitespace(line, nameEnd)
    const name = line.slice(0, nameEnd)
    mayFold = line.charCodeAt(colonIndex) === COLON && !FRAMING_FIELDS.has(name.toLowerCase())
    if (colonIndex > nameEnd && !mayFold) return undefined
    repairedLines.push(
      '\r\n',
      name,
      line.slice(colonIndex, findTrimmedEnd(line, colonIndex, line.length)),
    )
  }
  repairedLines.push('\r\n')
  const hadBareLineFeed = end !== null || /(?<!\r)\n/.test(head)
  return { text: repairedLines.join(''), textAfterHead, hadBareLineFeed }
}

/** Merges identical Content-Length fields (RFC 9110 §8.6). Returns undefined if they differ. */
export function mergeContentLengths(fields: Readonly<RawHeaders>): RawHeaders | undefined {
  const mergedFields: RawHeaders = []
  let length: string | undefined
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (!isHeader(name, 'content-length')) mergedFields.push(name, value)
    else if (length === undefined) mergedFields.push(name, (length = value))
    else if (length !== value) return undefined
  }
  return mergedFields
}
