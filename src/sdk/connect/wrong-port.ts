import { portOfError, portWithDefault, type PortName } from '../../net/http/port-routes.ts'
import type { DialError } from '../../net/outbound/dial-error.ts'

/**
 * Explains a rejection that came from a different Piko port than `url` should point to. Returns
 * undefined if the port was not the problem.
 */
export function explainWrongPort(
  answer: Pick<DialError, 'error' | 'status' | 'isFromNode' | 'isFromProxyPort'>,
  url: URL,
): string | undefined {
  const wanted: PortName = url.pathname.includes('/piko/v1/') ? 'upstream' : 'proxy'
  // Only the upstream port sends a node ID. A 404 from it means that it does not have the route.
  const met =
    portOfError(answer) ?? (answer.isFromNode && answer.status === 404 ? 'upstream' : undefined)
  if (met === undefined || met === wanted) return undefined
  const advice = `change the URL (connect.url) to its ${portWithDefault(wanted)}`
  const shared = met === 'proxy' ? ', or to the host of its upstream.public_url' : ''
  return `${url.host} is the ${met} port of a Piko node; ${advice}${shared}`
}
