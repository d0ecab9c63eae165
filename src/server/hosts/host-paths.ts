import { type RawHeaders, isHeader } from '../../http/headers.ts'
import { matchPathPrefix, parseRequestPath, splitPath } from '../../http/request-path.ts'
import { isPageNavigation } from '../../net/http/browser-page.ts'
import {
  badRequest,
  type LocalReply,
  localReply,
  requestError,
} from '../../net/http/local-reply.ts'
import type { PathTarget } from './host-directory.ts'

/** Where a request's endpoint is mounted on a path-routed host. */
export interface Mount {
  /**
   * The matched prefix exactly as in the request, such as `/api`. Empty for the catch-all endpoint.
   */
  readonly prefix: string
  /** Whether the prefix is stripped before forwarding. */
  readonly isPrefixStripped: boolean
  /** The request target that the service receives and that access rules match against. */
  readonly target: string
}

export interface PathMatch {
  readonly endpoint: PathTarget
  readonly mount: Mount
}

/** The well-known path that is inserted between a resource's host and its path (RFC 9728 §3.1). */
export const RESOURCE_METADATA_PATH = '/.well-known/oauth-protected-resource'

const PATH_NOT_FOUND = requestError(404, 'no endpoint has this path of the host')
const AMBIGUOUS_PATH = badRequest('the path can be read in several ways')

/**
 * Selects the endpoint for a request target. `paths` is sorted longest first. A request for
 * protected resource metadata goes to the resource's endpoint, unless a rule matches the metadata
 * path itself.
 */
export function matchHostPath(
  paths: readonly PathTarget[],
  target: string,
): PathMatch | LocalReply {
  const pathMatch = findLongestMatch(paths, target)
  const isUnmatched =
    pathMatch === PATH_NOT_FOUND || ('mount' in pathMatch && pathMatch.mount.prefix === '')
  if (!isUnmatched || !target.startsWith(`${RESOURCE_METADATA_PATH}/`)) return pathMatch
  const resourceMatch = findLongestMatch(paths, target.slice(RESOURCE_METADATA_PATH.length))
  if (!('mount' in resourceMatch)) return resourceMatch
  const { endpoint, mount } = resourceMatch
  const rest = mount.isPrefixStripped ? mount.target.replace(/^\/(?=\?|$)/, '') : mount.target
  return { endpoint, mount: { ...mount, target: RESOURCE_METADATA_PATH + rest } }
}

/**
 * Finds the longest matching prefix. Rejects a path that a service might normalize to a different
 * prefix. If two endpoints share that service, the path could bypass one endpoint's access rules.
 */
function findLongestMatch(paths: readonly PathTarget[], target: string): PathMatch | LocalReply {
  const parsedPath = parseRequestPath(target)
  for (const endpoint of paths) {
    const { prefix, isPrefixStripped } = endpoint
    const match = matchPathPrefix(parsedPath, splitPath(prefix))
    if (match === 'no') continue
    if (match === 'maybe' || !target.startsWith(prefix)) return AMBIGUOUS_PATH
    const rest = isPrefixStripped ? stripPrefix(prefix, target) : target
    // Reject a leading `//`, because many services parse `//a/b` as a URL with the host `a`.
    if (isPrefixStripped && /^\/[/\\]/.test(rest)) return AMBIGUOUS_PATH
    return { endpoint, mount: { prefix, isPrefixStripped, target: rest } }
  }
  return PATH_NOT_FOUND
}

/**
 * Strips the prefix from a target: `/api/x` → `/x`, `/api?x` → `/?x`. Other targets are returned
 * unchanged.
 */
export function stripPrefix(prefix: string, target: string): string {
  if (prefix === '' || !hasPrefix(target, prefix)) return target
  const rest = target.slice(prefix.length)
  return rest.startsWith('/') ? rest : `/${rest}`
}

function hasPrefix(target: string, prefix: string): boolean {
  return target.startsWith(prefix) && /^(?:$|[/?#])/.test(target.slice(prefix.length))
}

/**
 * Redirects a browser from `/api` to `/api/`, so that the page's relative links stay under the
 * prefix. The service cannot do this itself, since it receives `/` for both.
 */
export function trailingSlashRedirect(
  { prefix, isPrefixStripped }: Mount,
  { method, target, headers }: { method: string; target: string; headers: Readonly<RawHeaders> },
): LocalReply | undefined {
  if (!isPrefixStripped || target.split('?', 1)[0] !== prefix) return undefined
  if (!isPageNavigation(method, headers)) return undefined
  // Use a relative URL, because a proxy in front of Piko may add its own prefix.
  const location = `.${prefix.slice(prefix.lastIndexOf('/'))}/${target.slice(prefix.length)}`
  return { ...localReply(302, { Location: location }), error: 'slash added' }
}

/** The original host and path prefix, as forwarded to a service whose path prefix is stripped. */
export interface ForwardedUrl {
  /** The Host and X-Forwarded-Host values. */
  readonly hosts: readonly string[]
  /** The X-Forwarded-Prefix value: a trusted proxy's prefix followed by Piko's. */
  readonly prefix: string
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
  if (hasPrefix(rest, prefix) || hasPrefix(rest, forwarded.prefix)) return location
  // Percent-encode non-ASCII bytes, which `URL` would otherwise treat as characters and encode as
  // UTF-8.
  const encodedPath = rest.replaceAll(
    /[\x80-\xff]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16)}`,
  )
  const baseUrl = 'http://service'
  const url =
    originPart === '' ? URL.parse(encodedPath, baseUrl + target) : URL.parse(baseUrl + encodedPath)
  if (url?.origin !== baseUrl) return location
  return originPart + prefix + url.href.slice(baseUrl.length)
}

function normalizeHost(host: string): string {
  return host.toLowerCase().replace(/:(?:80|443)$/, '')
}
