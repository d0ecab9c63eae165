import { parseIp } from '#std/ip-address.ts'

/**
 * A CIDR range, or a single address as a range of one. The two IP versions never match each other.
 * Addresses and ranges inside ::ffff:0:0/96 are IPv4 (RFC 4291 §2.5.5.2), since a dual-stack socket
 * reports its IPv4 peers that way. A wider IPv6 range, such as ::/0, contains no IPv4 address.
 */
export interface Cidr {
  readonly version: 4 | 6
  readonly first: bigint
  readonly last: bigint
}

const IPV4_MAPPED: Cidr = { version: 6, first: 0xffff_0000_0000n, last: 0xffff_ffff_ffffn }

/** Captures the address, the IPv6 zone ID (RFC 4007 §11) and the prefix length. */
const CIDR_PATTERN = /^([^/%]+)(%[\dA-Za-z.:-]+)?(?:\/(\d{1,3}))?$/

/**
 * Parses an IP address or CIDR range, ignoring host bits (10.0.0.7/24) and an IPv6 zone ID. With
 * `isStrict`, those are invalid, as are leading zeros in the prefix length.
 */
export function parseCidr(text: string, { isStrict = false } = {}): Cidr | undefined {
  const [, host = '', zone, lengthText] = CIDR_PATTERN.exec(text) ?? []
  const bytes = parseIp(host)
  if (bytes === undefined) return undefined
  const version = bytes.length === 4 ? 4 : 6
  const hostBits = lengthText === undefined ? 0 : 8 * bytes.length - Number(lengthText)
  if (hostBits < 0 || (zone !== undefined && version === 4)) return undefined
  const address = bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
  const hostMask = (1n << BigInt(hostBits)) - 1n
  const cidr: Cidr = { version, first: address & ~hostMask, last: address | hostMask }
  if (isStrict && (cidr.first !== address || zone !== undefined || /\/0\d/.test(text)))
    return undefined
  if (!contains(IPV4_MAPPED, cidr)) return cidr
  return { version: 4, first: cidr.first - IPV4_MAPPED.first, last: cidr.last - IPV4_MAPPED.first }
}

/** Parses a list of IP addresses and CIDR ranges, and drops the invalid ones. */
export function parseCidrs(texts: readonly string[]): Cidr[] {
  return texts.flatMap((text) => parseCidr(text) ?? [])
}

/** Whether every address of `inner` is in `outer`. */
export function contains(outer: Cidr, inner: Cidr): boolean {
  return outer.version === inner.version && outer.first <= inner.first && inner.last <= outer.last
}

/** Whether the ranges together cover every address of an IP version. */
export function coversVersion(cidrs: readonly Cidr[], version: 4 | 6): boolean {
  let firstUncovered = 0n
  for (const cidr of cidrs.toSorted((a, b) => Number(a.first - b.first))) {
    if (cidr.version === version && cidr.first <= firstUncovered && firstUncovered <= cidr.last)
      firstUncovered = cidr.last + 1n
  }
  return firstUncovered === 1n << (version === 4 ? 32n : 128n)
}

/** Whether `cidr` is an IPv6 range around the IPv4-mapped addresses, such as ::/0 or ::1/64. */
export function spansIpv4Mapped(cidr: Cidr): boolean {
  return contains(cidr, IPV4_MAPPED)
}
