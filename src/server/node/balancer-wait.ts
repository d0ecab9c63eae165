/**
 * Waits `delayMs` for load balancers to notice that the node is shutting down. Returns early once
 * no port has had a connection for `delayMs`, because a load balancer that could notice within the
 * delay would run health checks at least that often. `lastUsedMs` returns when any port last had an
 * open connection.
 */
export async function waitForBalancers(delayMs: number, lastUsedMs: () => number): Promise<void> {
  const deadlineMs = performance.now() + delayMs
  for (;;) {
    const remainingMs = Math.min(deadlineMs, lastUsedMs() + delayMs) - performance.now()
    if (remainingMs <= 0) return
    await new Promise((resolve) => setTimeout(resolve, remainingMs))
  }
}
