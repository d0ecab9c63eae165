/**
 * Waits up to `delayMs` for load balancers to notice that the node is shutting down. Returns early
 * once all ports have been idle for `delayMs`, since no load balancer is then health-checking the
 * node often enough to notice in time. `getLastUsedMs` returns the last time that any port had an
 * open connection.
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
