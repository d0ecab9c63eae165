import { SYSTEM_TIMERS } from '../../net/loop/timers.ts'

/** How long a node that is shutting down waits for its final events to reach peers or webhooks. */
const WAIT_MS = 1_000
const CHECK_MS = 20

/** Waits during shutdown until the node's final events are sent or the timeout expires. */
export async function lastEventsSent(
  areSent: () => boolean,
  timers = SYSTEM_TIMERS,
): Promise<void> {
  const endMs = timers.nowMs() + WAIT_MS
  while (!areSent() && timers.nowMs() < endMs) await timers.wait(CHECK_MS)
}
