import { assert } from '../../std/assert.ts'
import { TARGET_CLASS, TEXT_CLASS, isAllInClass, isToken } from '../../http/characters.ts'
import { formatFieldLines } from './field-lines.ts'
import type { RequestHead, ResponseHead } from './head-parser.ts'

/**
 * Serializes a request head as latin1 text, including the terminating empty line. Characters that
 * could inject a line break fail an assertion, since heads from peers were already validated when
 * they were parsed.
 */
export function formatRequestHead(head: Readonly<RequestHead>): string {
  const { method, target, minorVersion, headers, lines } = head
  assert(isToken(method), 'the method must be a token')
  assert(
    target !== '' && isAllInClass(target, TARGET_CLASS),
    'the target must not be empty or contain whitespace or control characters',
  )
  return `${method} ${target} HTTP/1.${minorVersion}\r\n${formatFieldLines(headers, lines)}\r\n`
}

/**
 * Serializes a response head as latin1 text, including the terminating empty line. The space after
 * the status code is written even if the reason phrase is empty.
 */
export function formatResponseHead(head: Readonly<ResponseHead>): string {
  const { status, reason, minorVersion, headers, lines } = head
  assert(
    Number.isInteger(status) && status >= 100 && status <= 999,
    'the status must have three digits',
  )
  assert(isAllInClass(reason, TEXT_CLASS), 'the reason phrase must not contain control characters')
  return `HTTP/1.${minorVersion} ${status} ${reason}\r\n${formatFieldLines(headers, lines)}\r\n`
}
