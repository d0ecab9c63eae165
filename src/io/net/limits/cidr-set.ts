import { BoundedMap } from '#std/bounded-map.ts'
import { type Cidr, contains, coversVersion, parseCidr, parseCidrs } from './cidr.ts'

/** Maximum number of cached lookup results. */
const CACHE_ENTRIES_MAX = 1_024

/** A set of IPv4 and IPv6 addresses and CIDR ranges. See `Cidr` for what matches. */
export class CidrSet {
  private cidrs: readonly Cidr[] = []
  /** Caches results by address, because parsing an address takes several microseconds. */
  private readonly cache = new BoundedMap<string, boolean>(CACHE_ENTRIES_MAX)

  /** An entry that is not an IP address or CIDR range (see `isIpOrCidr`) matches nothing. */
  constructor(cidrs: readonly string[]) {
    this.replace(cidrs)
  }

  /** Replaces the contents of the set. */
  replace(cidrs: readonly string[]): void {
    this.cidrs = parseCidrs(cidrs)
    this.cache.clear()
  }

  includes(address: string): boolean {
    if (this.cidrs.length === 0) return false
    const cachedResult = this.cache.get(address)
    if (cachedResult !== undefined) return cachedResult
    const ip = address.includes('/') ? undefined : parseCidr(address)
    const isIncluded = ip !== undefined && this.cidrs.some((cidr) => contains(cidr, ip))
    this.cache.set(address, isIncluded)
    return isIncluded
  }
}

/** Whether `text` is an IP address or CIDR range. */
export function isIpOrCidr(text: string): boolean {
  return parseCidr(text) !== undefined
}

/** Whether two CIDR lists overlap. Two ranges overlap only if one contains the other. */
export function overlaps(left: readonly string[], right: readonly string[]): boolean {
  const rightCidrs = parseCidrs(right)
  return parseCidrs(left).some((a) => rightCidrs.some((b) => contains(a, b) || contains(b, a)))
}

/** Whether each range in `inner` lies within a single range in `outer`. */
export function containsRanges(outer: readonly string[], inner: readonly string[]): boolean {
  const outerCidrs = parseCidrs(outer)
  return parseCidrs(inner).every((cidr) => outerCidrs.some((range) => contains(range, cidr)))
}

/** Whether the ranges together cover all IPv4 addresses or all IPv6 addresses. */
export function coversAddressFamily(texts: readonly string[]): boolean {
  const cidrs = parseCidrs(texts)
  return coversVersion(cidrs, 4) || coversVersion(cidrs, 6)
}
