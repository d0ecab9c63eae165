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

/** Where the endpoint of a request lies below a host with paths. */
export interface Mount {
  /** `/api`, exactly as the request spells it; '' for the endpoint that gets all other paths. */
  readonly prefix: string
  /** The service does not see the prefix. */
  readonly isStripped: boolean
  /** The target as the service gets it, and as rules judge it. */
  readonly target: string
}

export interface ChosenPath {
  readonly endpoint: PathTarget
  readonly mount: Mount
}

/** RFC 9728 §3.1: it stands between the host and the path of a resource. */
export const RESOURCE_METADATA = '/.well-known/oauth-protected-resource'

const NO_PATH = requestError(404, 'no endpoint has this path of the host')
const ODD_PATH = badRequest('the path can be read in several ways')

/**
 * The endpoint for a target. `paths` has the longest first. The metadata of a resource goes with
 * the resource, unless a rule names its path.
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

/** Two endpoints may lead to one service, so a path that may belong to either goes to neither. */
function longestMatch(paths: readonly PathTarget[], target: string): ChosenPath | LocalReply {
  const read = readPath(target)
  for (const endpoint of paths) {
    const { prefix, isStripped } = endpoint
    const match = isBelow(read, segmentsOf(prefix))
    if (match === 'no') continue
    if (match === 'maybe' || !target.startsWith(prefix)) return ODD_PATH
    const rest = isStripped ? below(prefix, target) : target
    // To many services `//a/b` is a URL with the host `a`.
    if (isStripped && /^\/[/\\]/.test(rest)) return ODD_PATH
    return { endpoint, mount: { prefix, isStripped, target: rest } }
  }
  return NO_PATH
}

/** A target without the prefix: `/api/x` → `/x`, `/api?x` → `/?x`. Others stay as they are. */
export function below(prefix: string, target: string): string {
  if (prefix === '' || !hasPrefix(target, prefix)) return target
  const rest = target.slice(prefix.length)
  return rest.startsWith('/') ? rest : `/${rest}`
}

function hasPrefix(target: string, prefix: string): boolean {
  return target.startsWith(prefix) && /^(?:$|[/?#])/.test(target.slice(prefix.length))
}

/**
 * Sends a browser from `/api` to `/api/`, so that the relative links of the page stay below the
 * prefix. The service cannot do that: it gets `/` for both.
 */
export function slashRedirect(
  { prefix, isStripped }: Mount,
  { method, target, fields }: { method: string; target: string; fields: Readonly<Fields> },
): LocalReply | undefined {
  if (!isStripped || target.split('?', 1)[0] !== prefix) return undefined
  if (!isPageNavigation(method, fields)) return undefined
  // It is relative, because a proxy in front may have a prefix of its own.
  const location = `.${prefix.slice(prefix.lastIndexOf('/'))}/${target.slice(prefix.length)}`
  return { ...localReply(302, { Location: location }), error: 'slash added' }
}

/** What a service that does not see its prefix was told about the client's URL. */
export interface ToldPlace {
  /** Host, and X-Forwarded-Host. */
  readonly hosts: readonly string[]
  /** X-Forwarded-Prefix: that of a trusted proxy, and then Piko's. */
  readonly prefix: string
}

/** The fields of a response with the prefix in a redirect to this host, unless it is there. */
export function withPrefixedLocation(fields: Fields, mount: Mount, told: ToldPlace): Fields {
  return fields.map((text, i) =>
    i % 2 === 1 && isField(fields[i - 1] as string, 'location') ? located(text, mount, told) : text,
  )
}

/** RFC 3986 §4.2. Browsers take a backslash for a slash. */
const REFERENCE = /^((?:[a-z][a-z\d+.-]*:)?(?:[/\\]{2}([^/\\?#]*))?)(.*)$/is

function located(location: string, { prefix, target }: Mount, told: ToldPlace): string {
  const [, start = '', authority, rest = ''] = REFERENCE.exec(location) ?? []
  const isOwn = told.hosts.some((host) => bare(host) === bare(authority ?? ''))
  if (start !== '' && !(isOwn && /^(?:https?:)?\/\//i.test(start))) return location
  if (hasPrefix(rest, prefix) || hasPrefix(rest, told.prefix)) return location
  // A field has bytes, which URL would take for characters.
  const written = rest.replaceAll(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
  const base = 'http://service'
  const url = start === '' ? URL.parse(written, base + target) : URL.parse(base + written)
  if (url?.origin !== base) return location
  return start + prefix + url.href.slice(base.length)
}

function bare(host: string): string {
  return host.toLowerCase().replace(/:(?:80|443)$/, '')
}
