/**
 * The target window size, as a multiple of the bandwidth-delay product (reader throughput × RTT).
 */
const WINDOW_ROUND_TRIPS = 4
const GROWTH_FACTOR_MAX = 4

/**
 * Input for tuning a receive window: its size and bounds, the reader's recent throughput, and the
 * RTT.
 */
export interface WindowSample {
  readonly sizeBytes: number
  readonly bytesMin: number
  readonly bytesMax: number
  readonly bytesPerMs: number
  readonly rttMs: number
}

/**
 * Auto-tunes a receive window. Returns the number of bytes to grow it by, or a negative number to
 * shrink it. The window shrinks gradually, and only when it is far larger than needed.
 */
export function computeWindowGrowth(window: WindowSample): number {
  const { sizeBytes, bytesMin, bytesMax, bytesPerMs, rttMs } = window
  const targetBytes = Math.floor(bytesPerMs * rttMs * WINDOW_ROUND_TRIPS)
  const growth = Math.min(targetBytes, GROWTH_FACTOR_MAX * sizeBytes, bytesMax) - sizeBytes
  if (growth >= 0) return growth
  return targetBytes < sizeBytes / 4 ? -Math.min(sizeBytes - bytesMin, sizeBytes >>> 2) : 0
}
