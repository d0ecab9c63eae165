import {
  SP,
  TARGET_CLASS,
  TEXT_CLASS,
  TOKEN_CLASS,
  parseDigits,
  skipClass,
} from '../../http/characters.ts'
import {
  characterViolation,
  isLineEnd,
  parseFieldLines,
  type ReceivedLines,
  FIELDS_MAX,
  RESPONSE_FIELDS_MAX,
} from './field-lines.ts'
import { type RawHeaders, headerCount } from '../../http/headers.ts'
import { HttpViolation } from './violation.ts'

export interface RequestHead {
  method: string
  /**
   * The request target as received: origin-form, absolute-form, authority-form (CONNECT) or `*`
   * (OPTIONS).
   */
  target: string
  minorVersion: 0 | 1
  headers: RawHeaders
  /** The header lines as received, kept to speed up re-serialization. */
  lines?: ReceivedLines | undefined
}

export interface ResponseHead {
  /** The status code, from 100 to 999. */
  status: number
  /** The reason phrase, which is often empty and carries no meaning. */
  reason: string
  minorVersion: 0 | 1
  headers: RawHeaders
  /** The header lines as received, kept to speed up re-serialization. */
  lines?: ReceivedLines | undefined
}

const VERSION_LENGTH = 'HTTP/1.1'.length

/**
 * Parses a request head (RFC 9112 §3, §5) from the latin1 text and bytes returned by HeadReader.
 * Parsing is as strict as the RFC allows, because any input that two parsers interpret differently
 * enables request smuggling.
 */
export function parseRequestHead(text: string, bytes?: Uint8Array): RequestHead | HttpViolation {
  const head = parseRequestLines(text, bytes)
  if (head instanceof HttpViolation) return head
  const { method, target, minorVersion, headers } = head
  if (!isValidTargetForm(method, target)) return new HttpViolation('bad-request-line')
  return hasValidHostCount(headers, minorVersion) ? head : new HttpViolation('bad-host')
}

/** Parses a request head without validating the target form or Host. The caller must check both. */
export function parseRequestLines(text: string, bytes?: Uint8Array): RequestHead | HttpViolation {
  const methodEnd = skipClass(text, 0, TOKEN_CLASS)
  const targetStart = methodEnd + 1
  const targetEnd = skipClass(text, targetStart, TARGET_CLASS)
  const hasSeparators = text.charCodeAt(methodEnd) === SP && text.charCodeAt(targetEnd) === SP
  if (!hasSeparators || methodEnd === 0 || targetEnd === targetStart) {
    return new HttpViolation('bad-request-line')
  }
  const lineEnd = targetEnd + 1 + VERSION_LENGTH
  const minorVersion = parseMinorVersion(text, targetEnd + 1)
  if (minorVersion === undefined) return new HttpViolation('bad-version')
  if (!isLineEnd(text, lineEnd)) return new HttpViolation('bad-request-line')

  const section = parseFieldLines(text, lineEnd + 2, FIELDS_MAX, bytes)
  if (section instanceof HttpViolation) return section
  // A string constant needs no allocation, and has its hash ready for the lookups that follow.
  const method = text.startsWith('GET ') ? 'GET' : text.slice(0, methodEnd)
  const target = text.slice(targetStart, targetEnd)
  const { headers, lines } = section
  return { method, target, minorVersion, headers, lines }
}

/**
 * Parses a response head (RFC 9112 §4, §5). A missing reason phrase is accepted with or without the
 * preceding space: the grammar requires the space, but some servers omit it.
 */
export function parseResponseHead(text: string, bytes?: Uint8Array): ResponseHead | HttpViolation {
  const minorVersion = parseMinorVersion(text, 0)
  if (minorVersion === undefined) return new HttpViolation('bad-version')
  const status = parseStatus(text, VERSION_LENGTH + 1)
  if (text.charCodeAt(VERSION_LENGTH) !== SP || status === undefined) {
    return new HttpViolation('bad-status-line')
  }
  const statusEnd = VERSION_LENGTH + 4
  if (text.charCodeAt(statusEnd) !== SP && !isLineEnd(text, statusEnd)) {
    return new HttpViolation('bad-status-line')
  }
  const lineEnd = skipClass(text, statusEnd, TEXT_CLASS)
  if (!isLineEnd(text, lineEnd)) return characterViolation(text, lineEnd)
  const section = parseFieldLines(text, lineEnd + 2, RESPONSE_FIELDS_MAX, bytes)
  if (section instanceof HttpViolation) return section
  const { headers, lines } = section
  return { status, reason: text.slice(statusEnd + 1, lineEnd), minorVersion, headers, lines }
}

/**
 * Parses the HTTP version and returns its minor digit. "HTTP" is case-sensitive, and there is no
 * version 1.2 (RFC 9112 §2.3).
 */
function parseMinorVersion(text: string, offset: number): 0 | 1 | undefined {
  if (!text.startsWith('HTTP/1.', offset)) return undefined
  const digit = text.charAt(offset + VERSION_LENGTH - 1)
  if (digit === '1') return 1
  return digit === '0' ? 0 : undefined
}

function parseStatus(text: string, offset: number): number | undefined {
  const status = parseDigits(text, offset, offset + 3)
  return status >= 100 ? status : undefined
}

/** Whether the target is in a form that RFC 9112 §3.2 allows for the method. */
function isValidTargetForm(method: string, target: string): boolean {
  if (method === 'CONNECT') return /^[^/?#@]+:\d+$/.test(target)
  if (target.startsWith('/')) return true
  if (target === '*') return method === 'OPTIONS'
  return /^[A-Za-z][A-Za-z0-9+.-]*:\/\/[^/]/.test(target)
}

/**
 * Requires exactly one Host, which HTTP/1.0 may omit (RFC 9112 §3.2). Its value is validated during
 * routing.
 */
function hasValidHostCount(headers: RawHeaders, minorVersion: 0 | 1): boolean {
  const count = headerCount(headers, 'host')
  return count === 1 || (count === 0 && minorVersion === 0)
}
