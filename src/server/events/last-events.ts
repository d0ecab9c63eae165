import { SYSTEM_TIMERS } from '../../net/loop/timers.ts'

/** How long a node that stops waits until the others, or the webhooks, have its last events. */
const WAIT_MS = 1_000
const CHECK_MS = 20

/** Resolves when the last events of a node that stops are sent, or late. */
export async function lastEventsSent(
  areSent: () => boolean,
  timers = SYSTEM_TIMERS,
): Promise<void> {
  const endMs = timers.nowMs() + WAIT_MS
  while (!areSent() && timers.nowMs() < endMs) await timers.wait(CHECK_MS)
}
