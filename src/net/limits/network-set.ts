import { BlockList, isIP } from 'node:net'
import { BoundedMap } from '../../std/bounded-map.ts'

/** Maximum number of cached lookup results. */
const KNOWN_MAX = 1_024

/** A set of IPv4 and IPv6 addresses and CIDR ranges. */
export class NetworkSet {
  private networks = new BlockList()
  private isEmpty = true
  /** Caches results by address, because a BlockList lookup takes several microseconds. */
  private readonly cache = new BoundedMap<string, boolean>(KNOWN_MAX)

  /** `cidrs` must be valid IP addresses or CIDR ranges, such as `10.0.0.0/8` (see `isIpOrCidr`). */
  constructor(networks: readonly string[]) {
    this.replace(networks)
  }

  /** Replaces the contents of the set. */
  replace(networks: readonly string[]): void {
    this.networks = new BlockList()
    this.cache.clear()
    this.isEmpty = networks.length === 0
    for (const network of networks) {
      const [address = '', prefix] = network.split('/')
      const family = familyOf(address)
      if (prefix === undefined) this.networks.addAddress(address, family)
      else this.networks.addSubnet(address, Number(prefix), family)
    }
  }

  includes(address: string): boolean {
    if (this.isEmpty) return false
    const known = this.cache.get(address)
    if (known !== undefined) return known
    const isIncluded = this.networks.check(address, familyOf(address))
    this.cache.set(address, isIncluded)
    return isIncluded
  }
}

/** Whether `text` is an IP address or CIDR range. */
export function isNetwork(text: string): boolean {
  const match = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text)
  if (match === null) return false
  const version = isIP(match[1] as string)
  return version !== 0 && Number(match[2] ?? 0) <= (version === 4 ? 32 : 128)
}

/** Whether two CIDR lists overlap. Two ranges overlap only if one contains the other. */
export function overlaps(left: readonly string[], right: readonly string[]): boolean {
  if (left.length === 0 || right.length === 0) return false
  const hasOneOf = (set: NetworkSet, networks: readonly string[]): boolean =>
    networks.some((network) => set.includes(network.split('/')[0] as string))
  return hasOneOf(new NetworkSet(left), right) || hasOneOf(new NetworkSet(right), left)
}

function familyOf(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 6 ? 'ipv6' : 'ipv4'
}
