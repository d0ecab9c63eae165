/** A window lasts for this many round trips at the speed of its reader. */
const WINDOW_ROUND_TRIPS = 4
const GROWTH_FACTOR_MAX = 4

/** A receive window, and the speed of its reader over the last window's worth of bytes. */
export interface TimedWindow {
  readonly sizeBytes: number
  readonly bytesMin: number
  readonly bytesMax: number
  readonly bytesPerMs: number
  readonly rttMs: number
}

/** The bytes by which a window should grow, or shrink if negative. It shrinks late and slowly. */
export function windowGrowth(window: TimedWindow): number {
  const { sizeBytes, bytesMin, bytesMax, bytesPerMs, rttMs } = window
  const wantedBytes = Math.floor(bytesPerMs * rttMs * WINDOW_ROUND_TRIPS)
  const growth = Math.min(wantedBytes, GROWTH_FACTOR_MAX * sizeBytes, bytesMax) - sizeBytes
  if (growth >= 0) return growth
  return wantedBytes < sizeBytes / 4 ? -Math.min(sizeBytes - bytesMin, sizeBytes >>> 2) : 0
}
