import { parseFieldLines } from '../head/field-lines.ts'
import type { RawHeaders } from '../../http/headers.ts'
import { CONNECTION_HEADERS } from '../../http/hop-by-hop.ts'
import { HttpViolation } from '../head/violation.ts'

/**
 * Fields that are forbidden in trailers because a recipient needs them before the body: framing,
 * routing, authentication, conditionals and content metadata. A recipient that merges trailers into
 * the head could otherwise act on them (RFC 9110 §6.5.1). The list comes from Go's httpguts, plus
 * cookies (RFC 7230 §4.1.2).
 */
const FORBIDDEN_TRAILERS: ReadonlySet<string> = new Set([
  ...CONNECTION_HEADERS,
  'authorization',
  'cache-control',
  'content-encoding',
  'content-length',
  'content-range',
  'content-type',
  'cookie',
  'expect',
  'host',
  'max-forwards',
  'pragma',
  'proxy-authenticate',
  'proxy-authorization',
  'range',
  'realm',
  'set-cookie',
  'te',
  'trailer',
  'www-authenticate',
])

/** Whether a field is allowed in trailers. Conditional request fields (`If-…`) are not. */
export function isAllowedTrailer(lowerName: string): boolean {
  return !FORBIDDEN_TRAILERS.has(lowerName) && !lowerName.startsWith('if-')
}

/**
 * Parses a trailer section (RFC 9112 §7.1.2), dropping fields that are forbidden in trailers so
 * that no recipient acts on them.
 */
export function parseTrailers(text: string): RawHeaders | HttpViolation {
  if (text === '') return []
  const section = parseFieldLines(text, 0)
  if (section instanceof HttpViolation) return section
  const trailers = section.headers
  const allowedTrailers: RawHeaders = []
  for (let i = 0; i < trailers.length; i += 2) {
    const name = trailers[i] as string
    if (isAllowedTrailer(name.toLowerCase())) allowedTrailers.push(name, trailers[i + 1] as string)
  }
  return allowedTrailers
}
