import type { Socket } from 'node:net'
import { readProxyHeader } from '#core/first-bytes/proxy-header.ts'
import type { Logger } from '#io/log/logger.ts'
import type { Counter } from '#io/metrics/counter.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import { expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import type { ClientResolver } from '#io/net/limits/connection-limits.ts'
import { peerAddress } from '#io/net/socket/peer-address.ts'
import { readProxiedClient } from '#io/net/socket/proxied-client.ts'
import { RepeatFilter } from '#std/repeat-filter.ts'

/** The minimum interval between repeats of a warning about a missing or unexpected header. */
const WARNING_INTERVAL_MS = 60_000

const UNEXPECTED_MESSAGE = 'received a PROXY header from an untrusted address'
const DISABLED = {
  reason: 'proxy.proxy_protocol is off',
  hint:
    'if your load balancer sends the header, set proxy.proxy_protocol and list the load ' +
    'balancer in proxy.trusted_proxies',
}
const NOT_LISTED = {
  reason: 'the address is not in proxy.trusted_proxies',
  hint:
    "if this is your load balancer's address, add it; if it is a client's, turn off client IP " +
    'preservation on the load balancer (AWS NLB: preserve_client_ip.enabled=false)',
}

/** The first byte of a version 1 and a version 2 header. */
const FIRST_BYTES = Buffer.from('P\r')

export interface ProxyProtocolOptions {
  readonly trustedProxies: readonly string[]
  /** The timeout for receiving the PROXY header. 0 disables it. */
  readonly getHeaderTimeoutMs: () => number
  readonly metrics: Metrics
  readonly logger: Logger
}

/**
 * Reads the client address from a load balancer's PROXY protocol header. Trusted proxies must start
 * every connection with one. From any other peer, the header is treated as a malformed request.
 */
export class ProxyProtocol {
  private readonly options: ProxyProtocolOptions
  private readonly missingHeaderCounter: Counter
  private readonly repeatFilter = new RepeatFilter(WARNING_INTERVAL_MS)
  private readonly trustedCidrs = new CidrSet([])

  constructor(options: ProxyProtocolOptions) {
    this.options = options
    this.configure(options.trustedProxies)
    this.missingHeaderCounter = options.metrics.counter(
      'piko_proxy_protocol_errors_total',
      'Connections from trusted proxies that were closed because they did not start with a ' +
        'PROXY header.',
    )
  }

  configure(trustedProxies: readonly string[]): void {
    this.trustedCidrs.replace(expandTrustedProxies(trustedProxies))
  }

  trusts(address: string): boolean {
    return this.trustedCidrs.includes(address)
  }

  /**
   * Reads the PROXY header from a trusted peer. `isProxied` tells `next` whether the socket now
   * reports a different client address.
   */
  readonly resolveClient = (socket: Socket, next: (isProxied: boolean) => void): void => {
    const address = peerAddress(socket)
    if (!this.trusts(address)) return next(false)
    readProxiedClient(socket, {
      timeoutMs: this.options.getHeaderTimeoutMs(),
      done: (hasHeader) => {
        if (hasHeader) return next(peerAddress(socket) !== address)
        this.refuse(address)
        socket.destroy()
      },
    })
  }

  private refuse(address: string): void {
    this.missingHeaderCounter.inc()
    if (!this.repeatFilter.isNew(address, performance.now())) return
    this.options.logger.warn('closed a connection that did not start with a PROXY header', {
      'client-ip': address,
      setting: 'proxy.proxy_protocol',
    })
  }
}

/**
 * Wraps the proxy port's client resolver to log PROXY headers that the port does not accept. Such a
 * connection goes on to fail as a malformed request or TLS handshake, which hides the cause.
 */
export function warnOnUnexpectedHeader(
  proxyProtocol: ProxyProtocol | undefined,
  logger: Logger,
): ClientResolver {
  // One warning covers all peers: with client IP preservation, every client is a different peer.
  const repeatFilter = new RepeatFilter(WARNING_INTERVAL_MS)
  const explanation = proxyProtocol === undefined ? DISABLED : NOT_LISTED
  return (socket, next) => {
    if (proxyProtocol?.trusts(peerAddress(socket))) return proxyProtocol.resolveClient(socket, next)
    if (startsWithHeader(socket) && repeatFilter.isNew(UNEXPECTED_MESSAGE, performance.now()))
      logger.warn(UNEXPECTED_MESSAGE, { 'client-ip': peerAddress(socket), ...explanation })
    next(false)
  }
}

/** Peeks at the bytes that have already arrived. Senders must write the header in one piece. */
function startsWithHeader(socket: Socket): boolean {
  const bytes = socket.read() as Buffer | null
  if (bytes === null) return false
  socket.unshift(bytes)
  return FIRST_BYTES.includes(bytes[0] as number) && readProxyHeader(bytes)?.kind === 'header'
}
