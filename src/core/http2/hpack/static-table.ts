import { type TableEntry, createEntry } from './entry.ts'

/** The HPACK static table (RFC 7541 Appendix A). Indices start at 1. */
export const STATIC_TABLE: readonly TableEntry[] = [
  createEntry(':authority', ''),
  createEntry(':method', 'GET'),
  createEntry(':method', 'POST'),
  createEntry(':path', '/'),
  createEntry(':path', '/index.html'),
  createEntry(':scheme', 'http'),
  createEntry(':scheme', 'https'),
  createEntry(':status', '200'),
  createEntry(':status', '204'),
  createEntry(':status', '206'),
  createEntry(':status', '304'),
  createEntry(':status', '400'),
  createEntry(':status', '404'),
  createEntry(':status', '500'),
  createEntry('accept-charset', ''),
  createEntry('accept-encoding', 'gzip, deflate'),
  createEntry('accept-language', ''),
  createEntry('accept-ranges', ''),
  createEntry('accept', ''),
  createEntry('access-control-allow-origin', ''),
  createEntry('age', ''),
  createEntry('allow', ''),
  createEntry('authorization', ''),
  createEntry('cache-control', ''),
  createEntry('content-disposition', ''),
  createEntry('content-encoding', ''),
  createEntry('content-language', ''),
  createEntry('content-length', ''),
  createEntry('content-location', ''),
  createEntry('content-range', ''),
  createEntry('content-type', ''),
  createEntry('cookie', ''),
  createEntry('date', ''),
  createEntry('etag', ''),
  createEntry('expect', ''),
  createEntry('expires', ''),
  createEntry('from', ''),
  createEntry('host', ''),
  createEntry('if-match', ''),
  createEntry('if-modified-since', ''),
  createEntry('if-none-match', ''),
  createEntry('if-range', ''),
  createEntry('if-unmodified-since', ''),
  createEntry('last-modified', ''),
  createEntry('link', ''),
  createEntry('location', ''),
  createEntry('max-forwards', ''),
  createEntry('proxy-authenticate', ''),
  createEntry('proxy-authorization', ''),
  createEntry('range', ''),
  createEntry('referer', ''),
  createEntry('refresh', ''),
  createEntry('retry-after', ''),
  createEntry('server', ''),
  createEntry('set-cookie', ''),
  createEntry('strict-transport-security', ''),
  createEntry('transfer-encoding', ''),
  createEntry('user-agent', ''),
  createEntry('vary', ''),
  createEntry('via', ''),
  createEntry('www-authenticate', ''),
]

/** Returns the static index of a field, or 0. `nameIndex` is the first index with its name. */
export function findStaticIndex(nameIndex: number, value: string): number {
  const { name } = STATIC_TABLE[nameIndex - 1] as TableEntry
  for (let offset = nameIndex - 1; offset < STATIC_TABLE.length; offset++) {
    const entry = STATIC_TABLE[offset] as TableEntry
    if (entry.name !== name) break
    if (entry.value === value) return offset + 1
  }
  return 0
}
