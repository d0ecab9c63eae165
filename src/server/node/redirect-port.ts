import type { LocalRequest } from '#io/net/edge/local-request.ts'
import { LocalServer } from '#io/net/edge/local-server.ts'
import { badRequest, type LocalReply } from '#io/net/http/local-reply.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { normalizeHost, isHostOrWildcard } from '#std/host-name.ts'
import { isIpAddress } from '#std/host-port.ts'
import {
  type LoadBalancerSettings,
  optionalProxyProtocol,
} from '../admin/optional-proxy-protocol.ts'
import type { PortLimiters } from '../ingress/limits/node-limits.ts'
import { httpChallengeReply } from './http-challenge.ts'

const HEAD_TIMEOUT_MS = 10_000

export interface RedirectPortOptions extends Pick<PortLimiters, 'guard' | 'exceededLimits'> {
  /** Returns the current proxy port settings. */
  readonly getProxySettings: () => LoadBalancerSettings & { readonly publicUrl: string }
  /** Returns the proxy port number, which is used if `public_url` is not set. */
  readonly getProxyPort: () => number
  /** Returns the key authorization for a pending ACME HTTP-01 challenge (RFC 8555 §8.3). */
  readonly getKeyAuthorization: (name: string, token: string) => string | undefined
}

/**
 * Creates the server for `proxy.redirect_addr`. It answers ACME HTTP-01 challenges and redirects
 * all other requests to HTTPS. Unknown challenges are also redirected, since they may belong to an
 * upstream service.
 */
export function createRedirectServer(options: RedirectPortOptions): LocalServer {
  const { guard, exceededLimits, getProxySettings } = options
  const resolveClient = optionalProxyProtocol(getProxySettings, HEAD_TIMEOUT_MS)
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
      onMalformed: (socket) => guard.recordMalformedHead(socket),
      onHeadTimeout: (socket) =>
        exceededLimits.record('proxy.http.read_header_timeout', peerAddress(socket)),
      onHeadFlood: (socket) => guard.ban(peerAddress(socket)),
    },
  })
}

function buildReply({ url, headers }: LocalRequest, options: RedirectPortOptions): LocalReply {
  const name = normalizeHost(headers.host ?? '')
  if (!isValidHost(name)) return badRequest('invalid host')
  if (!url.startsWith('/')) return badRequest('invalid target')
  const challengeReply = httpChallengeReply({ host: name, target: url }, options)
  if (challengeReply !== undefined) return challengeReply
  const responseHeaders = { Location: `https://${name}${portSuffix(options)}${url}` }
  return { status: 308, error: '', kind: 'empty', headers: responseHeaders }
}

function isValidHost(name: string): boolean {
  const address = /^\[(.+)\]$/.exec(name)?.[1]
  if (address !== undefined) return /^[\da-f:.]+$/.test(address) && isIpAddress(address)
  return isHostOrWildcard(name) && !name.startsWith('*')
}

function portSuffix({ getProxySettings, getProxyPort }: RedirectPortOptions): string {
  const { publicUrl } = getProxySettings()
  const port = publicUrl === '' ? String(getProxyPort()) : new URL(publicUrl).port
  return port === '' || port === '443' ? '' : `:${port}`
}
