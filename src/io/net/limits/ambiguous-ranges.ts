import { coversVersion, parseCidrs, spansIpv4Mapped } from './cidr.ts'

/**
 * Finds an IPv6 range, such as ::/0 or ::1/64, that the operator may expect to match IPv4 clients.
 * Returns undefined if the list covers all of IPv4 anyway.
 */
export function findAmbiguousRange(ranges: readonly string[]): string | undefined {
  const range = ranges.find((text) => parseCidrs([text]).some(spansIpv4Mapped))
  return range === undefined || coversVersion(parseCidrs(ranges), 4) ? undefined : range
}

/** Describes the ambiguous range, if there is one, of the list that messages call `listName`. */
export function describeAmbiguousRange(
  listName: string,
  ranges: readonly string[],
): { readonly text: string; readonly remedy: string } | undefined {
  const range = findAmbiguousRange(ranges)
  if (range === undefined) return undefined
  return {
    text: `${range} in ${listName} matches no IPv4 address, not even an IPv4-mapped one`,
    remedy:
      'replace it with the ranges that you mean, such as ::1 for loopback, 2000::/3 for public ' +
      'IPv6 addresses, or both 0.0.0.0/0 and ::/0 for everyone',
  }
}

/** Returns `describeAmbiguousRange` as a list of at most one warning. */
export function ambiguousRangeWarnings(listName: string, ranges: readonly string[]): string[] {
  const problem = describeAmbiguousRange(listName, ranges)
  return problem === undefined ? [] : [`${problem.text}; ${problem.remedy}`]
}

/**
 * Returns the ranges that a `trusted_proxies` setting stands for. There, ::/0 includes IPv4.
 * Otherwise an IPv4 load balancer's private address would become the address of all its clients.
 */
export function expandTrustedProxies(ranges: readonly string[]): readonly string[] {
  const trustsEveryone = parseCidrs(ranges).some((cidr) => coversVersion([cidr], 6))
  return trustsEveryone ? [...ranges, '0.0.0.0/0'] : ranges
}
