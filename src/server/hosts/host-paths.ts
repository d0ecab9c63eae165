import { type Fields, isField } from '../../http/fields.ts'
import { isBelow, readPath, segmentsOf } from '../../http/request-path.ts'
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
  readonly isStripped: boolean
  /** The request target that the service receives and that access rules match against. */
  readonly target: string
}

export interface ChosenPath {
  readonly endpoint: PathTarget
  readonly mount: Mount
}

/** The well-known path that is inserted between a resource's host and its path (RFC 9728 §3.1). */
export const RESOURCE_METADATA = '/.well-known/oauth-protected-resource'

const NO_PATH = requestError(404, 'no endpoint has this path of the host')
const ODD_PATH = badRequest('the path can be read in several ways')

/**
 * Selects the endpoint for a request target. `paths` is sorted longest first. A request for
 * protected resource metadata goes to the resource's endpoint, unless a rule matches the metadata
 * path itself.
 */
export function choosePath(paths: readonly PathTarget[], target: string): ChosenPath | LocalReply {
  const chosen = longestMatch(paths, target)
  const isOpen = chosen === NO_PATH || ('mount' in chosen && chosen.mount.prefix === '')
  if (!isOpen || !target.startsWith(`${RESOURCE_METADATA}/`)) return chosen
  const described = longestMatch(paths, target.slice(RESOURCE_METADATA.length))
  if (!('mount' in described)) return described
  const { endpoint, mount } = described
  const rest = mount.isStripped ? mount.target.replace(/^\/(?=\?|$)/, '') : mount.target
  return { endpoint, mount: { ...mount, target: RESOURCE_METADATA + rest } }
}

/**
 * Finds the longest matching prefix. An ambiguous path is rejected, because two endpoints may share
 * one service.
 */
function longestMatch(paths: readonly PathTarget[], target: string): ChosenPath | LocalReply {
  const read = readPath(target)
  for (const endpoint of paths) {
    const { prefix, isStripped } = endpoint
    const match = isBelow(read, segmentsOf(prefix))
    if (match === 'no') continue
    if (match === 'maybe' || !target.startsWith(prefix)) return ODD_PATH
    const rest = isStripped ? below(prefix, target) : target
    // Many services parse `//a/b` as a URL with the host `a`.
    if (isStripped && /^\/[/\\]/.test(rest)) return ODD_PATH
    return { endpoint, mount: { prefix, isStripped, target: rest } }
  }
  return NO_PATH
}

/**
 * Strips the prefix from a target: `/api/x` → `/x`, `/api?x` → `/?x`. Other targets are returned
 * unchanged.
 */
export function below(prefix: string, target: string): string {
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
export function slashRedirect(
  { prefix, isStripped }: Mount,
  { method, target, fields }: { method: string; target: string; fields: Readonly<Fields> },
): LocalReply | undefined {
  if (!isStripped || target.split('?', 1)[0] !== prefix) return undefined
  if (!isPageNavigation(method, fields)) return undefined
  // Use a relative URL, because a proxy in front of Piko may add its own prefix.
  const location = `.${prefix.slice(prefix.lastIndexOf('/'))}/${target.slice(prefix.length)}`
  return { ...localReply(302, { Location: location }), error: 'slash added' }
}

/** The parts of the client's URL that are forwarded to a service whose prefix is stripped. */
export interface ToldPlace {
  /** The Host and X-Forwarded-Host values. */
  readonly hosts: readonly string[]
  /** The X-Forwarded-Prefix value: a trusted proxy's prefix followed by Piko's. */
  readonly prefix: string
}

/** Adds the prefix to a Location header that points to this host, unless it is already there. */
export function withPrefixedLocation(fields: Fields, mount: Mount, told: ToldPlace): Fields {
  return fields.map((text, i) =>
    i % 2 === 1 && isField(fields[i - 1] as string, 'location') ? located(text, mount, told) : text,
  )
}

/** Splits a URI reference (RFC 3986 §4.2). Browsers treat a backslash as a slash. */
const REFERENCE = /^((?:[a-z][a-z\d+.-]*:)?(?:[/\\]{2}([^/\\?#]*))?)(.*)$/is

function located(location: string, { prefix, target }: Mount, told: ToldPlace): string {
  const [, start = '', authority, rest = ''] = REFERENCE.exec(location) ?? []
  const isOwn = told.hosts.some((host) => bare(host) === bare(authority ?? ''))
  if (start !== '' && !(isOwn && /^(?:https?:)?\/\//i.test(start))) return location
  if (hasPrefix(rest, prefix) || hasPrefix(rest, told.prefix)) return location
  // Percent-encode non-ASCII bytes, which `URL` would otherwise treat as characters and encode as
  // UTF-8.
  const written = rest.replaceAll(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
  const base = 'http://service'
  const url = start === '' ? URL.parse(written, base + target) : URL.parse(base + written)
  if (url?.origin !== base) return location
  return start + prefix + url.href.slice(base.length)
}

function bare(host: string): string {
  return host.toLowerCase().replace(/:(?:80|443)$/, '')
}
