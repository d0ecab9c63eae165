import { BlockList, isIP } from 'node:net'
import { BoundedMap } from '../../std/bounded-map.ts'
import { parseIp } from '../../std/ip-address.ts'

/** Maximum number of cached lookup results. */
const CACHE_ENTRIES_MAX = 1_024

/** A set of IPv4 and IPv6 addresses and CIDR ranges. */
export class CidrSet {
  private cidrs = new BlockList()
  private isEmpty = true
  /** Caches results by address, because a BlockList lookup takes several microseconds. */
  private readonly cache = new BoundedMap<string, boolean>(CACHE_ENTRIES_MAX)

  /** `cidrs` must be valid IP addresses or CIDR ranges, such as `10.0.0.0/8` (see `isIpOrCidr`). */
  constructor(cidrs: readonly string[]) {
    this.replace(cidrs)
  }

  /** Replaces the contents of the set. */
  replace(cidrs: readonly string[]): void {
    this.cidrs = new BlockList()
    this.cache.clear()
    this.isEmpty = cidrs.length === 0
    for (const cidr of cidrs) {
      const [address = '', prefix] = cidr.split('/')
      const family = ipFamily(address)
      if (prefix === undefined) this.cidrs.addAddress(address, family)
      else this.cidrs.addSubnet(address, Number(prefix), family)
    }
  }

  includes(address: string): boolean {
    if (this.isEmpty) return false
    const cachedResult = this.cache.get(address)
    if (cachedResult !== undefined) return cachedResult
    const isIncluded = this.cidrs.check(address, ipFamily(address))
    this.cache.set(address, isIncluded)
    return isIncluded
  }
}

/** Whether `text` is an IP address or CIDR range. */
export function isIpOrCidr(text: string): boolean {
  const match = /^([^/]+)(?:\/(\d{1,3}))?$/.exec(text)
  if (match === null) return false
  const version = isIP(match[1] as string)
  return version !== 0 && Number(match[2] ?? 0) <= (version === 4 ? 32 : 128)
}

/** Whether two CIDR lists overlap. Two ranges overlap only if one contains the other. */
export function overlaps(left: readonly string[], right: readonly string[]): boolean {
  if (left.length === 0 || right.length === 0) return false
  const containsAny = (set: CidrSet, cidrs: readonly string[]): boolean =>
    cidrs.some((cidr) => set.includes(cidr.split('/')[0] as string))
  return containsAny(new CidrSet(left), right) || containsAny(new CidrSet(right), left)
}

/** Whether each range in `inner` lies within a single range in `outer`. */
export function containsRanges(outer: readonly string[], inner: readonly string[]): boolean {
  return inner.every((cidr) => {
    if (outer.includes(cidr)) return true
    const largerRanges = outer.filter((range) => countHostBits(range) >= countHostBits(cidr))
    return (
      largerRanges.length > 0 && new CidrSet(largerRanges).includes(cidr.split('/')[0] as string)
    )
  })
}

/** Whether the ranges together cover all IPv4 addresses or all IPv6 addresses. */
export function coversAddressFamily(cidrs: readonly string[]): boolean {
  return [4, 16].some((byteLength) => {
    const ranges = cidrs.flatMap((cidr) => {
      const bytes = parseIp(cidr.split('/')[0] as string)
      if (bytes?.length !== byteLength) return []
      const address = bytes.reduce((sum, byte) => (sum << 8n) + BigInt(byte), 0n)
      const size = 1n << BigInt(countHostBits(cidr))
      return [{ start: address - (address % size), size }]
    })
    let firstUncovered = 0n
    for (const { start, size } of ranges.toSorted((a, b) => Number(a.start - b.start))) {
      if (start <= firstUncovered && start + size > firstUncovered) firstUncovered = start + size
    }
    return firstUncovered === 1n << BigInt(8 * byteLength)
  })
}

function countHostBits(cidr: string): number {
  const [address = '', prefix] = cidr.split('/')
  return prefix === undefined ? 0 : (address.includes(':') ? 128 : 32) - Number(prefix)
}

function ipFamily(address: string): 'ipv4' | 'ipv6' {
  return isIP(address) === 6 ? 'ipv6' : 'ipv4'
}
