/**
 * Negotiation of the ping interval for a tunnel without streams, in milliseconds:
 *
 *     listener   x-piko-keep-alive: 600000          omitted for the default
 *     node       101, x-piko-keep-alive: 300000     capped by `upstream.limits.max_keep_alive`
 *
 * The minimum is also the default, and the interval of a tunnel that has streams.
 */
export const KEEP_ALIVE_MS = { min: 5_000, max: 3_600_000 } as const

/** Parses KEEP_ALIVE_HEADER and caps it at `maxMs`. Returns undefined if missing or invalid. */
export function parseKeepAlive(
  header: unknown,
  maxMs: number = KEEP_ALIVE_MS.max,
): number | undefined {
  const intervalMs = typeof header === 'string' && /^\d{1,15}$/.test(header) ? Number(header) : 0
  return intervalMs < KEEP_ALIVE_MS.min ? undefined : Math.min(intervalMs, Math.round(maxMs))
}

/** Whether the interval is longer than the default. */
export function isSlowKeepAlive(intervalMs: number | undefined): intervalMs is number {
  return intervalMs !== undefined && intervalMs > KEEP_ALIVE_MS.min
}
