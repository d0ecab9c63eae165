import type { LocalRequest } from '../../net/edge/local-request.ts'
import { LocalServer } from '../../net/edge/local-server.ts'
import { badRequest, type LocalReply } from '../../net/http/local-reply.ts'
import { peerAddress } from '../../net/socket/peer-address.ts'
import { hostNameOf, isHostOrWildcard } from '../../std/host-name.ts'
import { isIpAddress } from '../../std/host-port.ts'
import { type Balancers, balancerHeaders } from '../admin/balancer-headers.ts'
import type { PortBounds } from '../limits/node-limits.ts'
import { httpChallengeReply } from './http-challenge.ts'

const HEAD_MS = 10_000

export interface RedirectPortOptions extends Pick<PortBounds, 'guard' | 'exceeded'> {
  /** The settings of the proxy port that hold now. */
  readonly proxy: () => Balancers & { readonly publicUrl: string }
  /** The number of the proxy port, for a node without `public_url`. */
  readonly proxyPort: () => number
  /** The response to a pending challenge of HTTP-01 (RFC 8555 §8.3). */
  readonly keyAuthorizationOf: (name: string, token: string) => string | undefined
}

/**
 * The port of `proxy.redirect_addr`: it responds to HTTP-01, and sends all other requests to the
 * same URL with https. That includes unknown challenges, which may be those of a service.
 */
export function redirectPort(options: RedirectPortOptions): LocalServer {
  const { guard, exceeded, proxy } = options
  const introduce = balancerHeaders(proxy, HEAD_MS)
  return new LocalServer({
    name: 'redirect',
    timeoutMs: HEAD_MS,
    guard: {
      attach: (server, silenceMs) => guard.attach(server, silenceMs, introduce),
      shareOf: guard.shareOf,
      close: () => guard.close(),
    },
    handler: {
      respond: (request) => responseTo(request, options),
      malformed: (socket) => guard.sentMalformed(socket),
      late: (socket) => exceeded.note('proxy.http.read_header_timeout', peerAddress(socket)),
      endless: (socket) => guard.ban(peerAddress(socket)),
    },
  })
}

function responseTo({ url, headers }: LocalRequest, options: RedirectPortOptions): LocalReply {
  const name = hostNameOf(headers.host ?? '')
  if (!isHost(name)) return badRequest('invalid host')
  if (!url.startsWith('/')) return badRequest('invalid target')
  const challenge = httpChallengeReply({ host: name, target: url }, options)
  if (challenge !== undefined) return challenge
  const fields = { Location: `https://${name}${portSuffix(options)}${url}` }
  return { status: 308, error: '', kind: 'empty', fields }
}

function isHost(name: string): boolean {
  const address = /^\[(.+)\]$/.exec(name)?.[1]
  if (address !== undefined) return /^[\da-f:.]+$/.test(address) && isIpAddress(address)
  return isHostOrWildcard(name) && !name.startsWith('*')
}

function portSuffix({ proxy, proxyPort }: RedirectPortOptions): string {
  const { publicUrl } = proxy()
  const port = publicUrl === '' ? String(proxyPort()) : new URL(publicUrl).port
  return port === '' || port === '443' ? '' : `:${port}`
}
