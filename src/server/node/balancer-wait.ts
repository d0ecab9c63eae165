import { setImmediate } from 'node:timers/promises'
import { BACKLOG } from '#io/net/socket/listen.ts'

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

/**
 * Waits up to `waitMsMax` until the connections in the kernel's accept queues have been accepted.
 * Closing a port would reset them, and a load balancer does not retry an established connection.
 *
 * Node accepts one connection per port and event-loop iteration, so an iteration that accepts none
 * means empty queues. If connections keep arriving, BACKLOG iterations cover those queued now.
 */
export async function waitForAcceptQueues(
  waitMsMax: number,
  getAcceptedCount: () => number,
): Promise<void> {
  const deadlineMs = performance.now() + waitMsMax
  // The current iteration may have polled already.
  await setImmediate()
  for (let i = 0; i < BACKLOG && performance.now() < deadlineMs; i++) {
    const previousCount = getAcceptedCount()
    await setImmediate()
    if (getAcceptedCount() === previousCount) return
  }
}
