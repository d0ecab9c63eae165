/** Parses an IP address into its 4 or 16 bytes. Returns undefined if it is invalid. */
export function parseIp(text: string): Uint8Array | undefined {
  if (!text.includes(':')) return parseIpv4(text)
  const [leftText = '', rightText, ...extraParts] = text.split('::')
  const leftGroups = parseGroups(leftText, rightText === undefined)
  const rightGroups = parseGroups(rightText ?? '', true)
  if (leftGroups === undefined || rightGroups === undefined || extraParts.length > 0)
    return undefined
  const omittedGroupCount = 8 - leftGroups.length - rightGroups.length
  // `::` must replace at least one group.
  if (rightText === undefined ? omittedGroupCount !== 0 : omittedGroupCount < 1) return undefined
  const groups = [...leftGroups, ...Array<number>(omittedGroupCount).fill(0), ...rightGroups]
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 255]))
}

/**
 * Formats a 4- or 16-byte IP address canonically (RFC 5952). IPv4-mapped addresses are formatted as
 * IPv4 (RFC 4291 §2.5.5.2).
 */
export function formatIp(bytes: Uint8Array): string {
  const groups = Array.from(
    { length: bytes.length / 2 },
    (_, at) => (bytes[2 * at] as number) * 256 + (bytes[2 * at + 1] as number),
  )
  const isIpv4Mapped = groups.slice(0, 6).join() === '0,0,0,0,0,65535'
  if (groups.length === 2 || isIpv4Mapped) return bytes.slice(-4).join('.')
  const { at, length } = findLongestZeroRun(groups)
  const text = (part: readonly number[]): string =>
    part.map((group) => group.toString(16)).join(':')
  // A single zero group is not compressed.
  if (length < 2) return text(groups)
  return `${text(groups.slice(0, at))}::${text(groups.slice(at + length))}`
}

function parseIpv4(text: string): Uint8Array | undefined {
  const parts = text.split('.')
  const isAddress = parts.every((part) => /^(?:0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255)
  return isAddress && parts.length === 4 ? Uint8Array.from(parts, Number) : undefined
}

/**
 * Parses the 16-bit groups on one side of `::`. The last 32 bits may be in dotted IPv4 notation.
 */
function parseGroups(part: string, isLast: boolean): readonly number[] | undefined {
  if (part === '') return []
  const hexGroups = part.split(':')
  const lastGroup = hexGroups.at(-1) as string
  const ipv4 = isLast && lastGroup.includes('.') ? parseIpv4(lastGroup) : undefined
  if (ipv4 !== undefined) {
    const [a, b, c, d] = ipv4 as unknown as readonly [number, number, number, number]
    hexGroups.splice(-1, 1, (a * 256 + b).toString(16), (c * 256 + d).toString(16))
  }
  if (!hexGroups.every((text) => /^[0-9a-f]{1,4}$/i.test(text))) return undefined
  return hexGroups.map((text) => Number.parseInt(text, 16))
}

/** Finds the longest run of zero groups, preferring the first on a tie. */
function findLongestZeroRun(groups: readonly number[]): {
  readonly at: number
  readonly length: number
} {
  let longestRun = { at: 0, length: 0 }
  let length = 0
  for (const [index, group] of groups.entries()) {
    length = group === 0 ? length + 1 : 0
    if (length > longestRun.length) longestRun = { at: index - length + 1, length }
  }
  return longestRun
}
