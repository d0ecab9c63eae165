import type { Introduction } from '../../net/limits/connection-limits.ts'
import { NetworkSet } from '../../net/limits/network-set.ts'
import { peerAddress, setPeer } from '../../net/socket/peer-address.ts'
import { readProxiedClient } from '../../net/socket/proxied-client.ts'
import { isLoopback } from '../../std/host-port.ts'

/** The settings of the proxy port about its load balancers. */
export interface Balancers {
  readonly proxyProtocol: boolean
  readonly trustedProxies: readonly string[]
}

/**
 * Takes a header of the PROXY protocol from the load balancers of the proxy port, which send one
 * with their health checks too. It is optional: probes and other nodes come from the same networks
 * without one.
 */
export function balancerHeaders(balancers: () => Balancers, timeoutMs: number): Introduction {
  const trusted = new NetworkSet([])
  let networks: readonly string[] = []
  return (socket, next) => {
    const { proxyProtocol, trustedProxies } = balancers()
    if (networks !== trustedProxies) trusted.replace(trustedProxies)
    networks = trustedProxies
    const peer = { host: peerAddress(socket), port: socket.remotePort ?? 0 }
    if (!proxyProtocol || !trusted.includes(peer.host)) return next(false)
    readProxiedClient(socket, {
      timeoutMs,
      done: () => {
        // The balancer's loopback is not that of this machine.
        if (isLoopback(peerAddress(socket))) setPeer(socket, peer)
        next(peerAddress(socket) !== peer.host)
      },
    })
  }
}
