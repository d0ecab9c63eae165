import { type RawHeaders, isHeader } from '#core/http/headers.ts'
import { hasPrefix } from '#core/http/path-prefix.ts'
import { percentEncodeNonAscii } from '#core/http/path-readings.ts'
import { splitPath } from '#core/http/request-path.ts'
import type { PathMapper } from '#io/net/http/multi-status.ts'
import type { Mount } from './host-paths.ts'

/** Adds a stripped prefix back to the URLs in a service's response. */

/** The original host and path prefix, as forwarded to a service whose path prefix is stripped. */
export interface ForwardedUrl {
  /** The Host and X-Forwarded-Host values. */
  readonly hosts: readonly string[]
  /** The X-Forwarded-Prefix value: a trusted proxy's prefix followed by Piko's. */
  readonly prefix: string
  /** Whether the client uses HTTPS. */
  readonly isSecure: boolean
}

/**
 * Adds the prefix to a Location header that points to this host, unless the URL already has the
 * prefix.
 */
export function withPrefixedLocation(
  headers: RawHeaders,
  mount: Mount,
  forwarded: ForwardedUrl,
): RawHeaders {
  return headers.map((text, i) =>
    i % 2 === 1 && isHeader(headers[i - 1] as string, 'location')
      ? addPrefixToLocation(text, mount, forwarded)
      : text,
  )
}

/**
 * Returns the mapper for the paths in one WebDAV listing. The first path is the requested resource
 * itself. If that path has gained the prefix, the service adds the prefix and nothing is changed.
 */
export function createListingMapper(
  { prefix, target }: Mount,
  forwarded: ForwardedUrl,
): PathMapper {
  let isPrefixedByService: boolean | undefined
  return (path) => {
    isPrefixedByService ??=
      (hasPrefix(path, prefix) || hasPrefix(path, forwarded.prefix)) &&
      splitPath(path).length > splitPath(target.replace(/\?.*/, '')).length
    return isPrefixedByService ? path : prefix + path
  }
}

/** Splits a URI reference (RFC 3986 §4.2). Browsers treat a backslash as a slash. */
const URI_REFERENCE = /^((?:[a-z][a-z\d+.-]*:)?(?:[/\\]{2}([^/\\?#]*))?)(.*)$/is

function addPrefixToLocation(
  location: string,
  { prefix, target }: Mount,
  forwarded: ForwardedUrl,
): string {
  const [, originPart = '', authority, rest = ''] = URI_REFERENCE.exec(location) ?? []
  const isSameHost = forwarded.hosts.some(
    (host) => normalizeHost(host) === normalizeHost(authority ?? ''),
  )
  if (originPart !== '' && !(isSameHost && /^(?:https?:)?\/\//i.test(originPart))) return location
  // A directory that is named like the prefix gets a redirect that only adds a slash.
  const isSlashAdded = rest === target.replace(/\?|$/, '/$&')
  if (!isSlashAdded && (hasPrefix(rest, prefix) || hasPrefix(rest, forwarded.prefix)))
    return location
  // Percent-encode non-ASCII bytes, which `URL` would otherwise treat as characters and encode as
  // UTF-8.
  const encodedPath = percentEncodeNonAscii(rest)
  const baseUrl = 'http://service'
  const url =
    originPart === '' ? URL.parse(encodedPath, baseUrl + target) : URL.parse(baseUrl + encodedPath)
  if (url?.origin !== baseUrl) return location
  const origin = forwarded.isSecure
    ? originPart.replace(/^http:(.*?)(?::80)?$/i, 'https:$1')
    : originPart
  return origin + prefix + url.href.slice(baseUrl.length)
}

function normalizeHost(host: string): string {
  return host.toLowerCase().replace(/:(?:80|443)$/, '')
}
