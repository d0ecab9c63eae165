import { isIPv6 } from 'node:net'
import { NetworkSet } from '../../net/limits/network-set.ts'
import { formatHostPort, parseHostPort, type HostPort } from '../../std/host-port.ts'
import { SYSTEM_NETWORK } from './host-network.ts'
import { isAnyAddress, takesFamilyOf } from './node-address.ts'

/** Loopback addresses, and those that mean "this host" (RFC 6890 §2.2.2). */
const LOOPBACK = ['127.0.0.0/8', '0.0.0.0', '::1', '::']

/** Where the gossip port of this node is. */
export interface GossipPlace {
  /** The address that it listens on; '' means every address of the host. */
  readonly bound: HostPort
  /** The address that other nodes are told. */
  readonly advertised: HostPort
}

/**
 * Recognises the addresses that lead to this node's own gossip port, so that it does not try to
 * join itself. It cannot recognise an address that a NAT or a load balancer maps back to this node.
 * Gossip detects those (`reflected` in gossip/events.ts).
 */
export class OwnAddresses {
  private readonly place: GossipPlace
  private readonly hosts: NetworkSet

  constructor(place: GossipPlace, hosts = SYSTEM_NETWORK.interfaces()) {
    this.place = place
    const { host } = place.bound
    this.hosts = new NetworkSet(isAnyAddress(host) ? [...LOOPBACK, ...hosts] : [host])
  }

  /** Whether a datagram to this address reaches this node's gossip port. */
  includes(address: string): boolean {
    const { bound, advertised } = this.place
    if (address === formatHostPort(advertised)) return true
    const parsed = parseHostPort(address)
    return parsed?.port === bound.port && this.hosts.includes(parsed.host)
  }

  /**
   * Selects which addresses of one join name to contact: those of the advertised IP family if there
   * are any, or else all that the port can reach. A name with both families lists each node twice,
   * and a firewall may drop the family that the nodes do not advertise.
   */
  usable(found: readonly HostPort[]): readonly HostPort[] {
    const { bound, advertised } = this.place
    const taken = found.filter(({ host }) => takesFamilyOf(bound.host, host))
    const alike = taken.filter(({ host }) => isIPv6(host) === isIPv6(advertised.host))
    return alike.length > 0 ? alike : taken
  }
}
