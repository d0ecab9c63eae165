import { HTAB, SP, TOKEN_PATTERN as TOKEN } from '../../http/characters.ts'
import { HttpViolation } from '../head/violation.ts'

/**
 * The maximum length of a chunk size line without its CRLF. Sizes have a few digits, and extensions
 * are rare.
 */
export const CHUNK_LINE_BYTES_MAX = 1_024

const QUOTED = '"(?:[\\t !#-\\[\\]-~\\x80-\\xff]|\\\\[\\t -~\\x80-\\xff])*"'

/** RFC 9112 §7.1.1 without its optional blanks, which recipients interpret differently. */
const CHUNK_LINE = new RegExp(`^([0-9A-Fa-f]{1,16})(?:;${TOKEN}(?:=(?:${TOKEN}|${QUOTED}))?)*$`)

/**
 * Reads the size in bytes from a chunk size line (RFC 9112 §7.1). Extensions are checked and
 * dropped. A size beyond 2^53 - 1 is refused.
 */
export function parseChunkSize(line: string): number | HttpViolation {
  const match = CHUNK_LINE.exec(line)
  const size = match === null ? Number.NaN : Number.parseInt(match[1] as string, 16)
  return Number.isSafeInteger(size) ? size : new HttpViolation('bad-chunk')
}

/** A chunk size line without the blanks after its size, which have only one meaning. */
export function withoutPadding(line: string): string {
  const last = line.charCodeAt(line.length - 1)
  if (last !== SP && last !== HTAB && !line.includes(';')) return line
  return line.replace(/^([0-9A-Fa-f]+)[ \t]+(?=;|$)/, '$1')
}
