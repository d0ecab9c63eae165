import { type Entry, entryOf } from './entry.ts'

/** The HPACK static table (RFC 7541 Appendix A). Indices start at 1. */
export const STATIC_TABLE: readonly Entry[] = [
  entryOf(':authority', ''),
  entryOf(':method', 'GET'),
  entryOf(':method', 'POST'),
  entryOf(':path', '/'),
  entryOf(':path', '/index.html'),
  entryOf(':scheme', 'http'),
  entryOf(':scheme', 'https'),
  entryOf(':status', '200'),
  entryOf(':status', '204'),
  entryOf(':status', '206'),
  entryOf(':status', '304'),
  entryOf(':status', '400'),
  entryOf(':status', '404'),
  entryOf(':status', '500'),
  entryOf('accept-charset', ''),
  entryOf('accept-encoding', 'gzip, deflate'),
  entryOf('accept-language', ''),
  entryOf('accept-ranges', ''),
  entryOf('accept', ''),
  entryOf('access-control-allow-origin', ''),
  entryOf('age', ''),
  entryOf('allow', ''),
  entryOf('authorization', ''),
  entryOf('cache-control', ''),
  entryOf('content-disposition', ''),
  entryOf('content-encoding', ''),
  entryOf('content-language', ''),
  entryOf('content-length', ''),
  entryOf('content-location', ''),
  entryOf('content-range', ''),
  entryOf('content-type', ''),
  entryOf('cookie', ''),
  entryOf('date', ''),
  entryOf('etag', ''),
  entryOf('expect', ''),
  entryOf('expires', ''),
  entryOf('from', ''),
  entryOf('host', ''),
  entryOf('if-match', ''),
  entryOf('if-modified-since', ''),
  entryOf('if-none-match', ''),
  entryOf('if-range', ''),
  entryOf('if-unmodified-since', ''),
  entryOf('last-modified', ''),
  entryOf('link', ''),
  entryOf('location', ''),
  entryOf('max-forwards', ''),
  entryOf('proxy-authenticate', ''),
  entryOf('proxy-authorization', ''),
  entryOf('range', ''),
  entryOf('referer', ''),
  entryOf('refresh', ''),
  entryOf('retry-after', ''),
  entryOf('server', ''),
  entryOf('set-cookie', ''),
  entryOf('strict-transport-security', ''),
  entryOf('transfer-encoding', ''),
  entryOf('user-agent', ''),
  entryOf('vary', ''),
  entryOf('via', ''),
  entryOf('www-authenticate', ''),
]

/** Returns the static index of a field, or 0. `nameIndex` is the first index with its name. */
export function staticIndexOf(nameIndex: number, value: string): number {
  const { name } = STATIC_TABLE[nameIndex - 1] as Entry
  for (let at = nameIndex - 1; at < STATIC_TABLE.length; at++) {
    const entry = STATIC_TABLE[at] as Entry
    if (entry.name !== name) break
    if (entry.value === value) return at + 1
  }
  return 0
}
