import { type RawHeaders, headerValue } from '../../http/headers.ts'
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

/**
 * Whether a request may use the credentials that a browser attaches automatically, such as cookies.
 * Pages of other origins may only link or redirect to the endpoint.
 */
export function mayUseAmbientCredentials(
  method: string,
  headers: Readonly<RawHeaders>,
  expectedOrigin: string,
): boolean {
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
