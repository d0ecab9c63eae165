/**
 * Waits up to `delayMs` for load balancers to notice that the node is shutting down. Returns early
 * once all ports have been idle for `delayMs`. No health check arrived in that time, so waiting for
 * the next one is pointless. `getLastUsedMs` returns the last time that any port had an open
 * connection.
 */
export async function waitForBalancers(
  delayMs: number,
  getLastUsedMs: () => number,
): Promise<void> {
  const deadlineMs = performance.now() + delayMs
  for (;;) {
    const remainingMs = Math.min(deadlineMs, getLastUsedMs() + delayMs) - performance.now()
    if (remainingMs <= 0) return
    await new Promise((resolve) => setTimeout(resolve, remainingMs))
  }
}
