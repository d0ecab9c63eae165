import { assert } from '#std/assert.ts'
import { TARGET_CLASS, TEXT_CLASS, isAllInClass, isToken } from '../../http/characters.ts'
import { checkFieldValue, formatFieldLines } from './field-lines.ts'
import type { RequestHead, ResponseHead } from './head-parser.ts'

export const CHUNKED_LINE = 'Transfer-Encoding: chunked\r\n'
export const CLOSE_LINE = 'Connection: close\r\n'

export function formatUpgradeLines(protocols: string): string {
  return `Connection: Upgrade\r\nUpgrade: ${checkFieldValue(protocols)}\r\n`
}

/**
 * Serializes a request head as latin1 text, including the terminating empty line. Characters that
 * could inject a line break fail an assertion, since heads from peers were already validated when
 * they were parsed. `addedLines` are preformatted lines that follow the headers.
 */
export function formatRequestHead(head: Readonly<RequestHead>, addedLines = ''): string {
  const { method, target, minorVersion, headers, lines } = head
  assert(isToken(method), 'the method must be a token')
  assert(
    target !== '' && isAllInClass(target, TARGET_CLASS),
    'the target must not be empty or contain whitespace or control characters',
  )
  const version = minorVersion === 1 ? ' HTTP/1.1\r\n' : ' HTTP/1.0\r\n'
  return `${method} ${target}${version}${formatFieldLines(headers, lines)}${addedLines}\r\n`
}

/**
 * Serializes a response head as latin1 text, including the terminating empty line. The space after
 * the status code is written even if the reason phrase is empty.
 */
export function formatResponseHead(head: Readonly<ResponseHead>, addedLines = ''): string {
  const { status, reason, minorVersion, headers, lines } = head
  const statusLine = formatStatusLine(minorVersion, status, reason)
  return `${statusLine}${formatFieldLines(headers, lines)}${addedLines}\r\n`
}

export function formatStatusLine(minorVersion: 0 | 1, status: number, reason: string): string {
  if (minorVersion === 1 && status === 200 && reason === 'OK') return 'HTTP/1.1 200 OK\r\n'
  assert(
    Number.isInteger(status) && status >= 100 && status <= 999,
    'the status must have three digits',
  )
  assert(isAllInClass(reason, TEXT_CLASS), 'the reason phrase must not contain control characters')
  return `HTTP/1.${minorVersion} ${status} ${reason}\r\n`
}
