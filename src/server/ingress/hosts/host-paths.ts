import { headerValues, type RawHeaders, withoutHeader } from '#core/http/headers.ts'
import { getWebDavPaths, mapResourceUrls, type PathRequest } from '#core/http/path-headers.ts'
import { stripPrefix } from '#core/http/path-prefix.ts'
import { matchPathPrefix, parseRequestPath, splitPath } from '#core/http/request-path.ts'
import { isPageNavigation } from '#io/net/http/browser-page.ts'
import { badRequest, type LocalReply, localReply, requestError } from '#io/net/http/local-reply.ts'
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
const OTHER_ENDPOINT = requestError(403, 'the request names a path outside its endpoint')

/** Selects the endpoint for a request, and checks that its WebDAV headers stay in that endpoint. */
export function matchHostRequest(
  paths: readonly PathTarget[],
  request: PathRequest,
): PathMatch | LocalReply {
  const pathMatch = matchHostPath(paths, request.target)
  if (!('mount' in pathMatch)) return pathMatch
  const { endpoint } = pathMatch
  // CouchDB copies to a bare name, which stays in a service that is mounted at its root.
  const headers = endpoint.isPrefixStripped
    ? withoutBareDestination(request.headers)
    : request.headers
  for (const path of getWebDavPaths({
    method: request.method ?? '',
    target: request.target,
    headers,
  })) {
    const first = paths.find(({ prefix }) => matchPathPrefix(path, splitPath(prefix)) !== 'no')
    const hasExactPrefix = splitPath(endpoint.prefix).every((name, i) => path.segments[i] === name)
    if (first !== endpoint || !hasExactPrefix) return OTHER_ENDPOINT
  }
  return pathMatch
}

function withoutBareDestination(headers: Readonly<RawHeaders>): Readonly<RawHeaders> {
  const values = headerValues(headers, 'destination')
  const isBare = values.length === 1 && /^\w[^/\\%]*$/.test(values[0] as string)
  return isBare ? withoutHeader(headers, 'destination') : headers
}

/** Returns the request with the paths that the service receives and that access rules match. */
export function toMountedRequest<Request extends PathRequest>(
  request: Request,
  { prefix, isPrefixStripped, target }: Mount,
): Request {
  if (!isPrefixStripped) return request
  // nginx and Apache refuse an https URL on the plaintext connection from the agent.
  const headers = mapResourceUrls(
    request.headers,
    ({ origin, path }) => origin.replace(/^https/i, 'http') + stripPrefix(prefix, path),
  )
  return { ...request, target, headers }
}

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
