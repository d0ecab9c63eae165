export const DAY_MS = 86_400_000

/** Timers of Node hold 31 bits of milliseconds, and fire at once when they are given more. */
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

const PART = /(\d+(?:\.\d*)?|\.\d+)(ns|us|µs|ms|s|m|h|d)/y

/**
 * Reads a duration as Go writes it (`1m30s`, `100ms`, `1.5h`, `0`) into milliseconds; undefined
 * when `text` is none. Source: Go's time.ParseDuration, without negative values, and with `d` for
 * 24 hours.
 */
export function parseDuration(text: string): number | undefined {
  if (text === '0') return 0
  let totalMs = 0
  PART.lastIndex = 0
  while (PART.lastIndex < text.length) {
    const match = PART.exec(text)
    if (match === null) return undefined
    totalMs += Number(match[1]) * (UNIT_MS[match[2] as string] as number)
  }
  return text === '' ? undefined : totalMs
}

/** Writes milliseconds as the shortest exact Go duration: 90_000 → `1m30s`. */
export function formatDuration(durationMs: number): string {
  if (durationMs === 0) return '0s'
  if (durationMs < 1_000) return `${durationMs}ms`
  let restMs = durationMs
  let text = ''
  for (const [unit, unitMs] of [
    ['h', 3_600_000],
    ['m', 60_000],
  ] as const) {
    const count = Math.floor(restMs / unitMs)
    if (count > 0) text += `${count}${unit}`
    restMs -= count * unitMs
  }
  // To the nanosecond, as Go does: further digits are errors of rounding.
  return restMs > 0 ? `${text}${Math.round(restMs * 1e6) / 1e9}s` : text
}

/** `.001` to `.999`, without zeros at the end. */
const THOUSANDTHS = Array.from({ length: 1_000 }, (_, index) =>
  (index / 1_000).toString().slice('0'.length),
)

/**
 * As `formatDuration`, to the microsecond, for log lines: formatting a number that is not an
 * integer would take a third of a microsecond.
 */
export function formatElapsed(durationMs: number): string {
  const microseconds = Math.round(durationMs * 1_000)
  if (microseconds === 0 || microseconds >= 1_000_000) return formatDuration(microseconds / 1_000)
  const whole = Math.trunc(microseconds / 1_000)
  return `${whole}${THOUSANDTHS[microseconds - whole * 1_000]}ms`
}
