import { parseFieldLines } from '../head/field-lines.ts'
import type { Fields } from '../../http/fields.ts'
import { CONNECTION_FIELDS } from '../../http/hop-by-hop.ts'
import { HttpViolation } from '../head/violation.ts'

/**
 * Fields that a recipient needs before the body: framing, routing, authentication, conditions,
 * content. A recipient that merges trailers into the head would decide anew (RFC 9110 §6.5.1). The
 * list is that of Go's httpguts, with cookies (RFC 7230 §4.1.2).
 */
const HEAD_ONLY: ReadonlySet<string> = new Set([
  ...CONNECTION_FIELDS,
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

/** Whether a field is allowed in trailers. The conditions of a request (`If-…`) are not. */
export function mayTrail(lowerName: string): boolean {
  return !HEAD_ONLY.has(lowerName) && !lowerName.startsWith('if-')
}

/**
 * Reads the lines of a trailer section (RFC 9112 §7.1.2). Fields that belong to the head are
 * dropped, so that no recipient uses them.
 */
export function parseTrailers(text: string): Fields | HttpViolation {
  const trailers = parseFieldLines(text, 0)
  if (trailers instanceof HttpViolation || trailers.length === 0) return trailers
  const kept: Fields = []
  for (let i = 0; i < trailers.length; i += 2) {
    const name = trailers[i] as string
    if (mayTrail(name.toLowerCase())) kept.push(name, trailers[i + 1] as string)
  }
  return kept
}
