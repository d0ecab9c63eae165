import { parseConnectionOptions } from './connection.ts'
import { type RawHeaders, headerValues, isHeader, headerListItems } from './headers.ts'

/** Connection-specific headers (RFC 9110 §7.6.1), which HTTP/2 forbids (RFC 9113 §8.2.2). */
export const CONNECTION_HEADERS: ReadonlySet<string> = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'transfer-encoding',
  'upgrade',
])

/**
 * Hop-by-hop headers, which a proxy never forwards. Where the RFC leaves a choice, this follows
 * Go's httputil.ReverseProxy, which the Go Piko uses:
 *
 * - Proxy-Authenticate and Proxy-Authorization are dropped: they are for this proxy (§11.7).
 * - Trailer is kept, because trailers are forwarded (§6.6.2).
 * - TE is reduced to `trailers`, because trailers are forwarded (§10.1.4).
 *
 * HTTP2-Settings is dropped even if Connection does not list it, because it is part of an h2c
 * upgrade (RFC 7540 §3.2.1), which is never forwarded.
 */
export const HOP_BY_HOP_HEADERS: readonly string[] = [
  ...CONNECTION_HEADERS,
  'http2-settings',
  'proxy-authenticate',
  'proxy-authorization',
]

/** Hop-by-hop header names indexed by length, so that most headers need no string comparison. */
const HOP_BY_HOP_BY_LENGTH: readonly (readonly string[])[] = Array.from(
  { length: Math.max(...HOP_BY_HOP_HEADERS.map(({ length }) => length)) + 1 },
  (_, length) => HOP_BY_HOP_HEADERS.filter((name) => name.length === length),
)

function isHopByHop(name: string): boolean {
  if (name.length >= HOP_BY_HOP_BY_LENGTH.length) return false
  const candidates = HOP_BY_HOP_BY_LENGTH[name.length] as string[]
  for (let i = 0; i < candidates.length; i++)
    if (isHeader(name, candidates[i] as string)) return true
  return false
}

/**
 * Headers that are forwarded even if the Connection header lists them. Without Content-Length the
 * body would be parsed as a second message, and without Host the request would reach a different
 * service.
 */
const PROTECTED_HEADERS: ReadonlySet<string> = new Set(['content-length', 'host', 'trailer'])

const KEEP_NONE = (): boolean => false

/**
 * Strips hop-by-hop headers: those in HOP_BY_HOP_HEADERS, and any that the Connection header lists.
 * A header that Connection lists is kept if `shouldKeep` returns true for its lowercase name.
 */
export function withoutHopByHop(
  headers: Readonly<RawHeaders>,
  shouldKeep: (lowerName: string) => boolean = KEEP_NONE,
): RawHeaders {
  const { names } = parseConnectionOptions(headers)
  const forwardedHeaders: RawHeaders = []
  let hasSeenTe = false
  for (let i = 0; i < headers.length; i += 2) {
    const name = headers[i] as string
    if (name.length === 2 && isHeader(name, 'te')) {
      if (!hasSeenTe && headerListItems(headers, 'te').includes('trailers'))
        forwardedHeaders.push(name, 'trailers')
      hasSeenTe = true
    } else if (
      !isHopByHop(name) &&
      (names.size === 0 || !isListedForRemoval(name, names, shouldKeep))
    ) {
      forwardedHeaders.push(name, headers[i + 1] as string)
    }
  }
  return forwardedHeaders
}

/**
 * Returns the protocols in the Upgrade header if Connection lists `upgrade` (§7.8). h2c is filtered
 * out, because requests sent after that upgrade would bypass all of the proxy's checks (RFC 9113
 * §3.1 deprecates it).
 */
export function getUpgradeProtocols(headers: Readonly<RawHeaders>): string | undefined {
  if (!parseConnectionOptions(headers).upgrade) return undefined
  const protocols = headerValues(headers, 'upgrade').join(', ')
  const allowedProtocols = /h2c/i.test(protocols) ? withoutH2c(protocols) : protocols
  return allowedProtocols === '' ? undefined : allowedProtocols
}

/** Removes h2c and its draft versions (such as `h2c-14`) from an Upgrade header value. */
function withoutH2c(protocols: string): string {
  const offeredProtocols = protocols.split(',').map((protocol) => protocol.trim())
  return offeredProtocols.filter((protocol) => !/^h2c(?:$|[-/])/i.test(protocol)).join(', ')
}

/** Whether the header is listed in Connection and is not exempt from removal. */
function isListedForRemoval(
  name: string,
  names: ReadonlySet<string>,
  shouldKeep: (lowerName: string) => boolean,
): boolean {
  const lowerName = name.toLowerCase()
  return names.has(lowerName) && !PROTECTED_HEADERS.has(lowerName) && !shouldKeep(lowerName)
}
