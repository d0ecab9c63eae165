import { setTimeout as wait } from 'node:timers/promises'

/** How long a node that stops waits until the others, or the webhooks, have its last events. */
const WAIT_MS = 1_000
const CHECK_MS = 20

/** Resolves when the last events of a node that stops are sent, or late. */
export async function lastEventsSent(areSent: () => boolean): Promise<void> {
  const endMs = performance.now() + WAIT_MS
  while (!areSent() && performance.now() < endMs) await wait(CHECK_MS)
}
