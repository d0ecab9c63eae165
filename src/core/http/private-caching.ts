import { isHeader, type RawHeaders } from './headers.ts'

/** Headers that make a CDN cache a response regardless of Cache-Control (RFC 9213). */
const CDN_CACHE_HEADER = /^(?:.+-cache-control|surrogate-control|x-accel-expires)$/i

/**
 * Cache-Control directives that let shared caches store a response, possibly without some of its
 * headers.
 */
const SHARED_CACHE_DIRECTIVE =
  /(?:^|,)\s*(?:public|s-maxage|private)\s*(?:=\s*(?:"[^"]*"|[^,]*))?\s*(?=,|$)/gi

/**
 * Rewrites response headers so that only the browser may cache the response. Shared caches already
 * skip responses to requests with Authorization (RFC 9111 §3.5), but may store responses to
 * cookie-authenticated requests.
 */
export function withPrivateCaching(headers: Readonly<RawHeaders>): RawHeaders {
  const keptHeaders: RawHeaders = []
  let directives = 'private'
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    const value = headers[i + 1] as string
    if (isHeader(name, 'cache-control')) {
      const otherDirectives = value.replace(SHARED_CACHE_DIRECTIVE, '').replace(/^[\s,]+/, '')
      if (otherDirectives !== '') directives += `, ${otherDirectives}`
    } else if (name.length < 15 || !CDN_CACHE_HEADER.test(name)) keptHeaders.push(name, value)
  }
  keptHeaders.push('Cache-Control', directives)
  return keptHeaders
}
