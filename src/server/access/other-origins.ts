import { type Fields, fieldValue } from '../../http/fields.ts'
import { requestError } from '../../net/http/local-reply.ts'

export const OTHER_ORIGIN = requestError(403, 'pages of other origins may not use this login')

/**
 * Whether a page of another origin sent the request. SameSite does not keep such pages from using a
 * cookie: the endpoints below one domain are one site. WebSockets have Origin only; a form under
 * `Referrer-Policy: no-referrer` has the Origin `null`, so Sec-Fetch-Site goes first.
 */
export function isOfOtherOrigin(fields: Readonly<Fields>, ownOrigin: string): boolean {
  const site = fieldValue(fields, 'sec-fetch-site')
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  const origin = fieldValue(fields, 'origin')
  return origin !== undefined && origin !== ownOrigin
}

/** Whether the request can change something (RFC 9110 §9.2.1), or opens a WebSocket. */
export function canAct(method: string, fields: Readonly<Fields>): boolean {
  if (method !== 'GET' && method !== 'HEAD' && method !== 'OPTIONS') return true
  // In HTTP/2 a WebSocket has no Upgrade field (RFC 8441 §5).
  return (
    (fieldValue(fields, 'upgrade') ?? fieldValue(fields, 'sec-websocket-version')) !== undefined
  )
}
