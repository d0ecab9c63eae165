import { assert } from '../../std/assert.ts'
import { TARGET, TEXT, isAllOfClass, isToken } from '../../http/characters.ts'
import { formatFieldLines } from './field-lines.ts'
import type { RequestHead, ResponseHead } from './head-parser.ts'

/**
 * Writes a request head as latin1 text with its empty line. Asserts on characters that could break
 * a line: heads from peers were checked when they were read.
 */
export function formatRequestHead(head: Readonly<RequestHead>): string {
  const { method, target, minorVersion, fields, lines } = head
  assert(isToken(method), 'a method is a token')
  assert(target !== '' && isAllOfClass(target, TARGET), 'a target has no blanks and no controls')
  return `${method} ${target} HTTP/1.${minorVersion}\r\n${formatFieldLines(fields, lines)}\r\n`
}

/**
 * Writes a response head as latin1 text with its empty line. The space before an empty reason
 * stays.
 */
export function formatResponseHead(head: Readonly<ResponseHead>): string {
  const { status, reason, minorVersion, fields, lines } = head
  assert(Number.isInteger(status) && status >= 100 && status <= 999, 'a status has three digits')
  assert(isAllOfClass(reason, TEXT), 'a reason has no control characters')
  return `HTTP/1.${minorVersion} ${status} ${reason}\r\n${formatFieldLines(fields, lines)}\r\n`
}
