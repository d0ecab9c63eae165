/** Formatters for numbers and durations. The output is short and of fairly stable width. */

const INTEGER_FORMAT = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })

export function formatCount(count: number): string {
  return INTEGER_FORMAT.format(count)
}

/** Formats a count with its noun: `3 tunnels`, `1 tunnel`. Pass `plural` for irregular nouns. */
export function pluralize(count: number, singular: string, plural = `${singular}s`): string {
  return `${formatCount(count)} ${count === 1 ? singular : plural}`
}

/** Formats a number, using fewer decimals for larger values: `0.25`, `3.4`, `120`. */
export function formatNumber(value: number): string {
  if (value === 0) return '0'
  if (value < 0.995) return value.toFixed(2)
  return value < 9.95 ? value.toFixed(1) : formatCount(value)
}

/** Formats a fraction as a percentage: `0.2 %`. A nonzero value is never rounded to zero. */
export function formatPercent(fraction: number): string {
  const percent = fraction * 100
  if (percent > 0 && percent < 0.1) return '< 0.1 %'
  return `${percent === 0 || percent >= 9.95 ? formatCount(percent) : percent.toFixed(1)} %`
}

/** Formats a latency: `0.8 ms`, `42 ms`, `1.2 s`, `3 min`. */
export function formatLatency(ms: number): string {
  if (ms < 999.5) return `${ms < 9.95 ? ms.toFixed(1) : formatCount(ms)} ms`
  if (ms < 59_950) return `${ms < 9_950 ? (ms / 1_000).toFixed(1) : formatCount(ms / 1_000)} s`
  return formatDuration(ms)
}

const DURATION_UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1_000],
] as const

/**
 * Formats a duration in the largest unit that fits. If the duration is less than 10 of that unit,
 * the next smaller unit is appended: `1 h 20 min`.
 */
export function formatDuration(ms: number): string {
  const index = DURATION_UNITS.findIndex(([, size]) => ms >= size)
  const [unit, size] = DURATION_UNITS[index] ?? ['s', 1_000]
  const wholeUnits = Math.floor(ms / size)
  const nextUnit = DURATION_UNITS[index + 1]
  if (wholeUnits >= 10 || unit === 's' || nextUnit === undefined)
    return `${Math.max(wholeUnits, 0)} ${unit}`
  const remainder = Math.floor((ms - wholeUnits * size) / nextUnit[1])
  return remainder === 0
    ? `${wholeUnits} ${unit}`
    : `${wholeUnits} ${unit} ${remainder} ${nextUnit[0]}`
}
