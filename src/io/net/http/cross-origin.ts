import { type RawHeaders, headerValue } from '#core/http/headers.ts'
import { isPageNavigation } from './browser-page.ts'
import { requestError } from './local-reply.ts'

export const CROSS_ORIGIN_DENIED = requestError(
  403,
  'pages of other origins may not use this login',
)

/**
 * Whether the request is cross-origin. SameSite cookies do not protect against this, because all
 * endpoints under one domain are same-site. WebSocket handshakes carry only Origin. A form
 * submitted under `Referrer-Policy: no-referrer` has the Origin `null`, so Sec-Fetch-Site is
 * checked first.
 */
export function isCrossOrigin(headers: Readonly<RawHeaders>, expectedOrigin: string): boolean {
  const site = headerValue(headers, 'sec-fetch-site')
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  const origin = headerValue(headers, 'origin')
  return origin !== undefined && origin !== expectedOrigin
}

const FRAME_DESTINATIONS = new Set(['iframe', 'frame', 'fencedframe', 'object', 'embed'])

/**
 * Whether another origin may be framing or prefetching the page. Both are navigations that the
 * visitor did not ask for. Chromium sends `Sec-Fetch-Site: none` for a prefetch by speculation
 * rules, which hides who started it. A refused prefetch is discarded, so the link still works.
 */
export function isForeignFrameOrPrefetch(headers: Readonly<RawHeaders>): boolean {
  const site = headerValue(headers, 'sec-fetch-site')
  if (site === 'same-origin') return false
  if (headerValue(headers, 'sec-purpose')?.startsWith('prefetch') === true) return true
  return site !== 'none' && FRAME_DESTINATIONS.has(headerValue(headers, 'sec-fetch-dest') ?? '')
}

/**
 * Whether a request may use the credentials that a browser attaches automatically, such as cookies.
 * Pages of other origins may only link or redirect to the endpoint. With `allowsFrames`, they may
 * also frame or prefetch it.
 */
export function mayUseAmbientCredentials(
  method: string,
  headers: Readonly<RawHeaders>,
  expectedOrigin: string,
  { allowsFrames = false } = {},
): boolean {
  if (!allowsFrames && isForeignFrameOrPrefetch(headers)) return false
  return !isCrossOrigin(headers, expectedOrigin) || isPageNavigation(method, headers)
}

/** Whether the request uses an unsafe method (RFC 9110 §9.2.1) or opens a WebSocket. */
export function canChangeState(method: string, headers: Readonly<RawHeaders>): boolean {
  if (method !== 'GET' && method !== 'HEAD' && method !== 'OPTIONS') return true
  // An HTTP/2 WebSocket has no Upgrade header (RFC 8441 §5).
  return (
    (headerValue(headers, 'upgrade') ?? headerValue(headers, 'sec-websocket-version')) !== undefined
  )
}

/** Whether the request is a CORS preflight. */
export function isPreflight({
  method,
  headers,
}: {
  readonly method: string
  readonly headers: Readonly<RawHeaders>
}): boolean {
  return method === 'OPTIONS' && headerValue(headers, 'access-control-request-method') !== undefined
}
