import type { ClientResolver } from '#io/net/limits/connection-limits.ts'
import { expandTrustedProxies } from '#io/net/limits/ambiguous-ranges.ts'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import { peerAddress, setPeer } from '#io/net/socket/peer-address.ts'
import { readProxiedClient } from '#io/net/socket/proxied-client.ts'
import { isLoopback } from '#std/host-port.ts'

/** The proxy port's load balancer settings. */
export interface LoadBalancerSettings {
  readonly proxyProtocol: boolean
  readonly trustedProxies: readonly string[]
}

/**
 * Returns a client IP resolver that accepts an optional PROXY protocol header. The load balancers
 * in front of the proxy port also send this header with their health checks. It is optional because
 * probes and other nodes connect from the same CIDR ranges without it.
 */
export function optionalProxyProtocol(
  getSettings: () => LoadBalancerSettings,
  timeoutMs: number,
): ClientResolver {
  const trustedCidrs = new CidrSet([])
  let cachedCidrs: readonly string[] = []
  return (socket, next) => {
    const { proxyProtocol, trustedProxies } = getSettings()
    if (cachedCidrs !== trustedProxies) trustedCidrs.replace(expandTrustedProxies(trustedProxies))
    cachedCidrs = trustedProxies
    const peer = { host: peerAddress(socket), port: socket.remotePort ?? 0 }
    if (!proxyProtocol || !trustedCidrs.includes(peer.host)) return next(false)
    readProxiedClient(socket, {
      timeoutMs,
      done: () => {
        // A loopback address in the header refers to the load balancer's machine, not this one.
        // Restore the real peer address, so that the client is not trusted as local.
        if (isLoopback(peerAddress(socket))) setPeer(socket, peer)
        next(peerAddress(socket) !== peer.host)
      },
    })
  }
}
