import { headerValue, isHeader, type RawHeaders } from './headers.ts'
import { ANY_PATH, parseRequestPath, type RequestPath, withDescendants } from './request-path.ts'

/** Request headers that name or change a path. A check of the target alone would miss them. */

/** Headers that a server or framework uses to replace, shorten or extend the request path. */
export const PATH_OVERRIDE_HEADERS = [
  // IIS, Symfony and Zend
  'x-original-url',
  'x-rewrite-url',
  // gunicorn, WSGI middleware and Pyramid
  'script-name',
  'path-info',
  'x-script-name',
  'x-vhm-root',
  // Next.js and Astro
  'x-invoke-path',
  'x-matched-path',
  'x-middleware-rewrite',
  'x-astro-path',
]

/** A WebDAV resource: an absolute path, optionally after an origin (RFC 4918 §8.3). */
export interface ResourceUrl {
  /** `http://host:port`, or empty. */
  readonly origin: string
  readonly path: string
}

/** A request whose method is optional, for callers that ask about a URL only. */
export interface PathRequest {
  readonly method?: string
  readonly target: string
  readonly headers: Readonly<RawHeaders>
}

const RESOURCE_URL = /^(https?:\/\/[\w.~%!$&'()*+,;=:@[\]-]+)?(\/.*)$/is

/** In `If`, a list of conditions or a resource tag (RFC 4918 §10.4.2). */
const IF_ITEM = /\((?:[^()<>]|<[^<>]*>)*\)|<([^<>]*)>/g

const METHOD_OVERRIDE_HEADER = /^x.(?:http.method(?:.override)?|method.override)$/i

/** Limits the work per request. A request that names more resources may reach any path. */
const RESOURCES_MAX = 256

/**
 * Returns the paths that a WebDAV request acts on, apart from its target: those in `Destination`
 * and `If` and, for COPY and MOVE, everything below the source and the destination.
 */
export function getWebDavPaths({ method, target, headers }: PathRequest): RequestPath[] {
  if (!hasResourceHeaders(headers)) return []
  const isTransfer =
    /^(?:COPY|MOVE)$/i.test(method ?? '') ||
    headers.some((name, i) => i % 2 === 0 && METHOD_OVERRIDE_HEADER.test(name))
  const paths = isTransfer ? [withDescendants(parseRequestPath(target))] : []
  replaceResources(headers, (text, isDestination) => {
    const url = parseResourceUrl(text)
    // With other methods, a value such as `Destination: Paris` belongs to the application.
    const isOwnHeader = url === undefined && isDestination && !isTransfer && !/[/\\%]/.test(text)
    if (isOwnHeader || paths.length > RESOURCES_MAX) return text
    // Some servers ignore the host of these URLs, and some take the query as part of the path.
    const path = url === undefined ? ANY_PATH : parseRequestPath(url.path.replaceAll('?', '%3F'))
    paths.push(isTransfer && isDestination ? withDescendants(path) : path)
    return text
  })
  return paths.length > RESOURCES_MAX ? [ANY_PATH] : paths
}

/** Replaces the URLs in `Destination` and `If`. Returns the same array if neither is present. */
export function mapResourceUrls(
  headers: Readonly<RawHeaders>,
  map: (url: ResourceUrl) => string,
): Readonly<RawHeaders> {
  if (!hasResourceHeaders(headers)) return headers
  return replaceResources(headers, (text) => {
    const url = parseResourceUrl(text)
    return url === undefined ? text : map(url)
  })
}

export function parseResourceUrl(text: string): ResourceUrl | undefined {
  const [, origin = '', path] = RESOURCE_URL.exec(text) ?? []
  return path === undefined ? undefined : { origin, path }
}

/**
 * Removes the path override headers. CGI maps the punctuation in a header name to `_`
 * (RFC 3875 §4.1.18), so any punctuation counts as `-`.
 */
export function withoutPathOverrides(headers: Readonly<RawHeaders>): RawHeaders {
  const normalize = (name: string): string => name.toLowerCase().replaceAll(/[^a-z\d]/g, '-')
  return headers.filter(
    (_, i) => !PATH_OVERRIDE_HEADERS.includes(normalize(headers[i - (i % 2)] as string)),
  )
}

function hasResourceHeaders(headers: Readonly<RawHeaders>): boolean {
  return (headerValue(headers, 'destination') ?? headerValue(headers, 'if')) !== undefined
}

function replaceResources(
  headers: Readonly<RawHeaders>,
  replace: (text: string, isDestination: boolean) => string,
): RawHeaders {
  return headers.map((value, i) => {
    const name = i % 2 === 0 ? '' : (headers[i - 1] as string)
    if (isHeader(name, 'destination')) return replace(value, true)
    if (!isHeader(name, 'if')) return value
    // A server might find a different tag in a malformed value. Report it as an unreadable one.
    if (/[<>]/.test(value.replaceAll(IF_ITEM, ''))) replace('', false)
    return value.replaceAll(IF_ITEM, (item, tag?: string) =>
      tag === undefined ? item : `<${replace(tag, false)}>`,
    )
  })
}
