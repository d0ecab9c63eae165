import { inferPortFromError, describePort, type PortName } from '#io/net/http/port-routes.ts'
import type { DialError } from '#io/net/outbound/dial-error.ts'

/**
 * Returns an explanation if the response shows that `url` points to the wrong Piko port. Otherwise
 * returns undefined.
 */
export function explainWrongPort(
  response: Pick<DialError, 'error' | 'status' | 'isFromNode' | 'isFromProxyPort'>,
  url: URL,
): string | undefined {
  const expectedPort: PortName = url.pathname.includes('/piko/v1/') ? 'upstream' : 'proxy'
  // Only the upstream port sends a node ID, so a 404 with a node ID came from the upstream port.
  const actualPort =
    inferPortFromError(response) ??
    (response.isFromNode && response.status === 404 ? 'upstream' : undefined)
  if (actualPort === undefined || actualPort === expectedPort) return undefined
  const hint = `change the URL (connect.url) to its ${describePort(expectedPort)}`
  const sharedPortHint = actualPort === 'proxy' ? ', or to the host of its upstream.public_url' : ''
  return `${url.host} is the ${actualPort} port of a Piko node; ${hint}${sharedPortHint}`
}
