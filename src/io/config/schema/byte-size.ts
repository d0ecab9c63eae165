/** The number of bytes in each unit, keyed by lowercase unit name. */
const UNIT_BYTES = {
  gib: 1_073_741_824,
  mib: 1_048_576,
  kib: 1_024,
  gb: 1_000_000_000,
  mb: 1_000_000,
  kb: 1_000,
  b: 1,
} as const

/**
 * The binary units, largest first. A size is formatted in the first unit that divides it exactly.
 */
const BINARY_UNITS = [
  ['GiB', UNIT_BYTES.gib],
  ['MiB', UNIT_BYTES.mib],
  ['KiB', UNIT_BYTES.kib],
] as const

const SIZE_PATTERN = /^(\d[\d_]{0,30})(?:\.(\d{1,30}))?\s*([kmg]?i?b)?$/i

/**
 * Parses a size such as `262144`, `256KiB` or `1.5 MB` into bytes. Returns undefined if it is
 * invalid. Units are case-insensitive; KiB is 1024 and KB is 1000. A size such as `4.1GiB` is
 * rounded down to whole bytes.
 */
export function parseByteSize(text: string): number | undefined {
  const [, whole, fraction = '', unit = 'b'] = SIZE_PATTERN.exec(text) ?? []
  const unitBytes = (UNIT_BYTES as Partial<Record<string, number>>)[unit.toLowerCase()]
  if (whole === undefined || unitBytes === undefined) return undefined
  // Use BigInt, because 4.1 × 10⁹ is not a whole number in floating point.
  const scaledBytes = BigInt(whole.replaceAll('_', '') + fraction) * BigInt(unitBytes)
  const scale = 10n ** BigInt(fraction.length)
  const bytes = Number(scaledBytes / scale)
  // Reject a fractional byte count, and any size that would round down to 0, which often means
  // unlimited.
  if (scaledBytes % scale !== 0n && (unitBytes === 1 || bytes === 0)) return undefined
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

/**
 * Formats a size in the largest binary unit that divides it exactly: 262144 → `256KiB`, 1000 →
 * 1000.
 */
export function formatByteSize(bytes: number): string | number {
  if (bytes === 0) return 0
  const exactUnit = BINARY_UNITS.find(([, unitBytes]) => bytes % unitBytes === 0)
  return exactUnit === undefined ? bytes : `${bytes / exactUnit[1]}${exactUnit[0]}`
}
