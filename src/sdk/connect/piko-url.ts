import { ENROLLMENT_PATH } from '#core/protocol/enrollment.ts'
import { maskUrl } from '#std/mask-url.ts'
import { PikoError } from './piko-error.ts'

/**
 * Builds the URL that a listener for `endpointId` connects to, by appending the route to the path
 * of `serverUrl`. Throws a PikoError if `serverUrl` is not an http(s) or ws(s) URL.
 */
export function buildListenerUrl(serverUrl: string, endpointId: string): URL {
  return buildRouteUrl(serverUrl, `/piko/v1/upstream/${encodeURIComponent(endpointId)}`)
}

/**
 * Builds the proxy port URL for TCP connections to `endpointId`. Throws a PikoError if `serverUrl`
 * is invalid.
 */
export function buildDialUrl(serverUrl: string, endpointId: string): URL {
  return buildRouteUrl(serverUrl, `/_piko/v1/tcp/${encodeURIComponent(endpointId)}`)
}

/**
 * Builds the URL at which an agent enrolls and obtains tokens. Throws a PikoError if `serverUrl` is
 * invalid.
 */
export function buildEnrollmentUrl(serverUrl: string): URL {
  return buildHttpUrl(serverUrl, ENROLLMENT_PATH)
}

/** Builds the http(s) URL of a route. Throws a PikoError if `serverUrl` is invalid. */
export function buildHttpUrl(serverUrl: string, path: string): URL {
  return new URL(buildRouteUrl(serverUrl, path).href.replace(/^ws/, 'http'))
}

/** Strips the user name, password and query string from a URL, for logging. */
export function redactUrl(url: string): string {
  const redactedUrl = URL.canParse(url) ? url.replace(/[?#].*/s, '') : maskUrl(url)
  return redactedUrl.replace(/(?<=\/\/)[^/]*@/, '')
}

/**
 * Parses an HTTP proxy URL. Throws a PikoError if it is invalid. The error omits the URL, which may
 * contain a password.
 */
export function parseProxyUrl(text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url?.protocol === 'http:' || url?.protocol === 'https:') return url
  throw new PikoError('invalid-option', 'proxyUrl: must be an http or https URL')
}

function buildRouteUrl(serverUrl: string, path: string): URL {
  const url = URL.canParse(serverUrl) ? new URL(serverUrl) : undefined
  const scheme = url && WEBSOCKET_SCHEMES.get(url.protocol)
  if (url === undefined || scheme === undefined) {
    const redactedUrl = redactUrl(serverUrl)
    throw new PikoError('invalid-option', `url: ${redactedUrl} is not an http or https URL`)
  }
  url.protocol = scheme
  url.pathname = `${url.pathname.replace(/\/$/, '')}${path}`
  return url
}

const WEBSOCKET_SCHEMES: ReadonlyMap<string, 'ws:' | 'wss:'> = new Map([
  ['http:', 'ws:'],
  ['ws:', 'ws:'],
  ['https:', 'wss:'],
  ['wss:', 'wss:'],
])
