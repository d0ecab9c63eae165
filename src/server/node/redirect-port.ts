import type { LocalRequest } from '../../net/edge/local-request.ts'
import { LocalServer } from '../../net/edge/local-server.ts'
import { badRequest, type LocalReply } from '../../net/http/local-reply.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import { normalizeHost, isHostOrWildcard } from '../../std/host-name.ts'
import { isIpAddress } from '../../std/host-port.ts'
import {
  type LoadBalancerSettings,
  optionalProxyProtocol,
} from '../admin/optional-proxy-protocol.ts'
import type { PortLimiters } from '../limits/node-limits.ts'
import { httpChallengeReply } from './http-challenge.ts'

const HEAD_TIMEOUT_MS = 10_000

export interface RedirectPortOptions extends Pick<PortLimiters, 'guard' | 'exceeded'> {
  /** Returns the current proxy port settings. */
  readonly proxy: () => LoadBalancerSettings & { readonly publicUrl: string }
  /** Returns the proxy port number, which is used if `public_url` is not set. */
  readonly proxyPort: () => number
  /** Returns the key authorization for a pending ACME HTTP-01 challenge (RFC 8555 §8.3). */
  readonly getKeyAuthorization: (name: string, token: string) => string | undefined
}

/**
 * Creates the server for `proxy.redirect_addr`. It answers ACME HTTP-01 challenges and redirects
 * all other requests to HTTPS. Unknown challenges are also redirected, since they may belong to an
 * upstream service.
 */
export function createRedirectServer(options: RedirectPortOptions): LocalServer {
  const { guard, exceeded, proxy } = options
  const resolveClient = optionalProxyProtocol(proxy, HEAD_TIMEOUT_MS)
  return new LocalServer({
    name: 'redirect',
    timeoutMs: HEAD_TIMEOUT_MS,
    guard: {
      attach: (server, firstByteTimeoutMs) =>
        guard.attach(server, firstByteTimeoutMs, resolveClient),
      getQuota: guard.getQuota,
      close: () => guard.close(),
    },
    handler: {
      respond: (request) => buildReply(request, options),
      malformed: (socket) => guard.recordMalformedHead(socket),
      headTimedOut: (socket) =>
        exceeded.record('proxy.http.read_header_timeout', peerAddress(socket)),
      headFlooded: (socket) => guard.ban(peerAddress(socket)),
    },
  })
}

function buildReply({ url, headers }: LocalRequest, options: RedirectPortOptions): LocalReply {
  const name = normalizeHost(headers.host ?? '')
  if (!isValidHost(name)) return badRequest('invalid host')
  if (!url.startsWith('/')) return badRequest('invalid target')
  const challenge = httpChallengeReply({ host: name, target: url }, options)
  if (challenge !== undefined) return challenge
  const responseHeaders = { Location: `https://${name}${portSuffix(options)}${url}` }
  return { status: 308, error: '', kind: 'empty', headers: responseHeaders }
}

function isValidHost(name: string): boolean {
  const address = /^\[(.+)\]$/.exec(name)?.[1]
  if (address !== undefined) return /^[\da-f:.]+$/.test(address) && isIpAddress(address)
  return isHostOrWildcard(name) && !name.startsWith('*')
}

function portSuffix({ proxy, proxyPort }: RedirectPortOptions): string {
  const { publicUrl } = proxy()
  const port = publicUrl === '' ? String(proxyPort()) : new URL(publicUrl).port
  return port === '' || port === '443' ? '' : `:${port}`
}
