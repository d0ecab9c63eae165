import { type Fields, fieldValue } from '../../http/fields.ts'
import { requestError } from '../../net/http/local-reply.ts'

export const OTHER_ORIGIN = requestError(403, 'pages of other origins may not use this login')

/**
 * Whether the request is cross-origin. SameSite cookies do not protect against this, because all
 * endpoints under one domain are same-site. WebSocket handshakes carry only Origin. A form
 * submitted under `Referrer-Policy: no-referrer` has the Origin `null`, so Sec-Fetch-Site is
 * checked first.
 */
export function isOfOtherOrigin(fields: Readonly<Fields>, ownOrigin: string): boolean {
  const site = fieldValue(fields, 'sec-fetch-site')
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  const origin = fieldValue(fields, 'origin')
  return origin !== undefined && origin !== ownOrigin
}

/** Whether the request uses an unsafe method (RFC 9110 §9.2.1) or opens a WebSocket. */
export function canAct(method: string, fields: Readonly<Fields>): boolean {
  if (method !== 'GET' && method !== 'HEAD' && method !== 'OPTIONS') return true
  // An HTTP/2 WebSocket has no Upgrade header (RFC 8441 §5).
  return (
    (fieldValue(fields, 'upgrade') ?? fieldValue(fields, 'sec-websocket-version')) !== undefined
  )
}
