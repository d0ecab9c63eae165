import { isIPv6 } from 'node:net'
import { CidrSet } from '#io/net/limits/cidr-set.ts'
import { formatHostPort, parseHostPort, type HostPort, isWildcardAddress } from '#std/host-port.ts'
import { SYSTEM_NETWORK } from './host-network.ts'
import { supportsIpFamily } from './node-address.ts'

/** Loopback addresses, and those that mean "this host" (RFC 6890 §2.2.2). */
const LOOPBACK_CIDRS = ['127.0.0.0/8', '0.0.0.0', '::1', '::']

/** The bind and advertise addresses of the local gossip port. */
export interface GossipAddresses {
  /** The listen address. An empty host means all interfaces. */
  readonly boundAddress: HostPort
  /** The address advertised to other nodes. */
  readonly advertised: HostPort
}

/**
 * Recognizes addresses that refer to the local gossip port, so that the node does not try to join
 * itself. It cannot recognize an address that NAT or a load balancer maps back to this node. Gossip
 * detects those (see the `reflected` event in core/gossip/events.ts).
 */
export class LocalAddresses {
  private readonly addresses: GossipAddresses
  private readonly hosts: CidrSet

  constructor(addresses: GossipAddresses, hosts = SYSTEM_NETWORK.interfaces()) {
    this.addresses = addresses
    const { host } = addresses.boundAddress
    this.hosts = new CidrSet(isWildcardAddress(host) ? [...LOOPBACK_CIDRS, ...hosts] : [host])
  }

  /** Whether a datagram to this address reaches this node's gossip port. */
  includes(address: string): boolean {
    const { boundAddress, advertised } = this.addresses
    if (address === formatHostPort(advertised)) return true
    const parsedAddress = parseHostPort(address)
    return parsedAddress?.port === boundAddress.port && this.hosts.includes(parsedAddress.host)
  }

  /**
   * Selects which resolved addresses of a join hostname to contact. Prefers the advertised IP
   * family, because a dual-stack hostname lists each node twice and a firewall may block the other
   * family. Falls back to all addresses that the gossip port can reach.
   */
  selectUsable(resolvedAddresses: readonly HostPort[]): readonly HostPort[] {
    const { boundAddress, advertised } = this.addresses
    const supportedAddresses = resolvedAddresses.filter(({ host }) =>
      supportsIpFamily(boundAddress.host, host),
    )
    const sameFamilyAddresses = supportedAddresses.filter(
      ({ host }) => isIPv6(host) === isIPv6(advertised.host),
    )
    return sameFamilyAddresses.length > 0 ? sameFamilyAddresses : supportedAddresses
  }
}
