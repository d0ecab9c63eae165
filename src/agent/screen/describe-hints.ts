import type { ActiveListener } from '../listener-set.ts'
import { formatServiceAddress } from './access-hint.ts'

type Hints = Partial<
  Record<'scheme' | 'host' | 'proxy' | 'sockets' | 'origin' | 'websocket', string>
>

/**
 * Describes what a service appears to reject, and the remedy. Settings and flags get their own
 * lines, so that wrapping does not split them.
 */
export function describeHints({ config, listener }: ActiveListener, publicUrl?: string): Hints {
  const { hints, webSocketCheck, isHostRejected } = listener
  if (hints === undefined) return {}
  if (hints.expectsTls) {
    const address = formatServiceAddress(config.addr).replace(/^\w+:\/\//, '')
    return { scheme: `the service expects HTTPS; replace ${config.addr} with https://${address}` }
  }
  const url = URL.parse(publicUrl ?? '')
  const origin = url?.origin ?? '<public URL>'
  const host = url?.hostname ?? '<public host name>'
  const problems: Hints = {}
  if (isHostRejected === true && !hints.isProbing)
    problems.host = hints.isWebpackRejection ? describeWebpack(host) : HOST_PROBLEM
  if (hints.isForwardedForRejected && !hints.isProbing) problems.proxy = PROXY_PROBLEM
  if (performance.now() - hints.connectionRefusedAtMs < SOCKETS_PROBLEM_TTL_MS)
    problems.sockets = SOCKETS_PROBLEM
  if (hints.isOriginRejected) problems.origin = describeCsrf(origin)
  if (webSocketCheck?.isRejected === true) problems.websocket = describeWebSocket(origin, host)
  return problems
}

const HOST_PROBLEM =
  'the service may be rejecting the public host name; if so, add\n--host-header rewrite'

const PROXY_PROBLEM =
  'if the service distrusts proxies, as Home Assistant does, make it trust this one, or add\n' +
  '--request-headers.remove X-Forwarded-For'

const SOCKETS_PROBLEM =
  'the service refused a connection while others were open; if it has few sockets, add\n' +
  '--http-client.max-conns <number>'
const SOCKETS_PROBLEM_TTL_MS = 60_000

/** Rewriting Host is not enough: webpack's live reload client connects to the local port. */
function describeWebpack(host: string): string {
  return (
    'the service may be rejecting the public host name; ' +
    'if it is webpack-dev-server, restart it with\n' +
    `--allowed-hosts ${host}\n--client-web-socket-url auto://0.0.0.0:0/ws`
  )
}

function describeCsrf(origin: string): string {
  return (
    "the service's CSRF check may be failing, as Origin differs from Host;\n" +
    `add ${origin} to its trusted origins (CSRF_TRUSTED_ORIGINS in Django), ` +
    'or, if it also checks a CSRF token as Django does, turn off its Origin checks with\n' +
    '--request-headers.remove Origin'
  )
}

function describeWebSocket(origin: string, host: string): string {
  return (
    'the service rejects WebSockets from the public URL; add it to the allowed origins:\n' +
    `in next.config.js, allowedDevOrigins: ['${host}']\n` +
    `for Jupyter, --ServerApp.allow_origin=${origin}\n` +
    "or turn off the service's protection against requests from other websites with\n" +
    '--request-headers.remove Origin'
  )
}
