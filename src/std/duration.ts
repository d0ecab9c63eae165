export const DAY_MS = 86_400_000

/** Node's timer delays are limited to 31 bits. A larger delay fires immediately. */
export const TIMER_MAX_MS = 2 ** 31 - 1

const UNIT_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: DAY_MS,
}

const DURATION_PART_PATTERN = /(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h|d)/y

/**
 * Parses a Go-style duration (`1m30s`, `100ms`, `1.5h`, `0`) into milliseconds, or returns
 * undefined. Follows Go's time.ParseDuration, but without negative values and with `d` for 24
 * hours.
 */
export function parseDuration(text: string): number | undefined {
  if (text === '0') return 0
  let totalMs = 0
  DURATION_PART_PATTERN.lastIndex = 0
  while (DURATION_PART_PATTERN.lastIndex < text.length) {
    const match = DURATION_PART_PATTERN.exec(text)
    if (match === null) return undefined
    totalMs += Number(match[1]) * (UNIT_MS[match[2] as string] as number)
  }
  return text === '' ? undefined : totalMs
}

/** Formats milliseconds as the shortest exact Go duration: 90_000 → `1m30s`. */
export function formatDuration(durationMs: number): string {
  if (durationMs === 0) return '0s'
  if (durationMs < 1_000) return `${durationMs}ms`
  let remainingMs = durationMs
  let text = ''
  for (const [unit, unitMs] of [
    ['h', 3_600_000],
    ['m', 60_000],
  ] as const) {
    const count = Math.floor(remainingMs / unitMs)
    if (count > 0) text += `${count}${unit}`
    remainingMs -= count * unitMs
  }
  // Round to nanoseconds, as Go does. Further digits are floating-point noise.
  return remainingMs > 0 ? `${text}${Math.round(remainingMs * 1e6) / 1e9}s` : text
}

/** The fractions `.001` to `.999`, without trailing zeros. */
const THOUSANDTHS = Array.from({ length: 1_000 }, (_, index) =>
  (index / 1_000).toString().slice('0'.length),
)

/**
 * A faster `formatDuration` for log lines, with microsecond precision. It avoids formatting a
 * non-integer number, which takes about 0.3 µs.
 */
export function formatElapsed(durationMs: number): string {
  const microseconds = Math.round(durationMs * 1_000)
  if (microseconds === 0 || microseconds >= 1_000_000) return formatDuration(microseconds / 1_000)
  const wholeMs = Math.trunc(microseconds / 1_000)
  return `${wholeMs}${THOUSANDTHS[microseconds - wholeMs * 1_000]}ms`
}
