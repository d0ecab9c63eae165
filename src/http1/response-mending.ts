import { COLON, isBlank, skipBlanks, skipClass, TOKEN, trimBlanks } from '../http/characters.ts'
import { type Fields, isField } from '../http/fields.ts'

/**
 * Some old services write malformed heads that have only one meaning. This file converts them to
 * the form of RFC 9112, which the strict parser then reads.
 */

/** Fields that determine where a message ends. Irregularities in them are never repaired. */
const DECIDING: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'transfer-encoding',
  'upgrade',
])

/** A refused head after its repair. */
export interface MendedHead {
  /** The lines, each with a CRLF. */
  readonly text: string
  /**
   * The rest of the refused text, which belongs to the body. Undefined if the head was all of it.
   */
  readonly after: string | undefined
  /** Whether a line, or the empty line after them, ended with LF alone. */
  readonly hadBareLineFeed: boolean
}

/**
 * Repairs line ends without CR (RFC 9112 §2.2), folded values (§5.2: each fold becomes a space) and
 * blanks before a colon (§5.1). Returns undefined if a fold or blank is in a deciding field, or a
 * fold has no value before it. The result may still be malformed in other ways.
 */
export function mendResponseHead(text: string): MendedHead | undefined {
  const end = /\n\r?\n/.exec(text)
  const head = end === null ? text : text.slice(0, end.index + 1)
  const after = end === null ? undefined : text.slice(end.index + end[0].length)
  const [start = '', ...lines] = head.split(/\r?\n/).slice(0, -1)
  const mended = [start]
  let mayFold = false
  for (const line of lines) {
    if (isBlank(line.charCodeAt(0))) {
      if (!mayFold) return undefined
      mended.push(' ', line.slice(skipBlanks(line, 0), trimBlanks(line, 0, line.length)))
      continue
    }
    const nameEnd = skipClass(line, 0, TOKEN)
    const colon = skipBlanks(line, nameEnd)
    const name = line.slice(0, nameEnd)
    mayFold = line.charCodeAt(colon) === COLON && !DECIDING.has(name.toLowerCase())
    if (colon > nameEnd && !mayFold) return undefined
    mended.push('\r\n', name, line.slice(colon, trimBlanks(line, colon, line.length)))
  }
  mended.push('\r\n')
  const hadBareLineFeed = end !== null || /(?<!\r)\n/.test(head)
  return { text: mended.join(''), after, hadBareLineFeed }
}

/** Merges equal copies of Content-Length (RFC 9110 §8.6). Returns undefined if they differ. */
export function mergedLengths(fields: Readonly<Fields>): Fields | undefined {
  const kept: Fields = []
  let length: string | undefined
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const value = fields[i + 1] as string
    if (!isField(name, 'content-length')) kept.push(name, value)
    else if (length === undefined) kept.push(name, (length = value))
    else if (length !== value) return undefined
  }
  return kept
}
