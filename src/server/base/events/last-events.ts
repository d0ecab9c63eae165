import { SYSTEM_TIMERS } from '#io/net/loop/timers.ts'

/** How long a node that is shutting down waits for its final events to reach peers or webhooks. */
const FLUSH_TIMEOUT_MS = 1_000
const POLL_INTERVAL_MS = 20

/** Waits during shutdown until the node's final events are sent or the timeout expires. */
export async function waitForEventFlush(
  isFlushed: () => boolean,
  timers = SYSTEM_TIMERS,
): Promise<void> {
  const deadlineMs = timers.nowMs() + FLUSH_TIMEOUT_MS
  while (!isFlushed() && timers.nowMs() < deadlineMs) await timers.wait(POLL_INTERVAL_MS)
}
