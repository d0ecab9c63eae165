/**
 * Resolves when load balancers have had `delayMs` to notice that the node leaves, or earlier when
 * none can know it: no connection was open at any port for as long. A balancer that notices within
 * the delay checks the node at least so often. `lastUsedMs` is when a port had a connection last.
 */
export async function waitForBalancers(delayMs: number, lastUsedMs: () => number): Promise<void> {
  const endMs = performance.now() + delayMs
  for (;;) {
    const leftMs = Math.min(endMs, lastUsedMs() + delayMs) - performance.now()
    if (leftMs <= 0) return
    await new Promise((resolve) => setTimeout(resolve, leftMs))
  }
}
