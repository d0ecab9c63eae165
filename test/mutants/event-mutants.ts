import type { Mutant } from './mutant.ts'

const SIM = 'test/long-running/sim/records.test.ts'

/** Mutants in the events that nodes share and send to webhooks. */
export const EVENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'missed-events-not-logged',
    file: 'src/server/features/event-feed/event-sharing.ts',
    search: 'log.addMissed(missedEvents)',
    replace: '',
    why: 'A node shows no events from before its start, or from a partition.',
    tests: [SIM],
  },
  {
    name: 'peers-not-compared',
    file: 'src/server/cluster/rpc/peer-lists.ts',
    search: 'if (id === comparedId)',
    replace: 'if (false)',
    why: 'The last event of a node that died stays with the nodes that it reached.',
    tests: [SIM],
  },
  {
    name: 'webhook-file-not-read',
    file: 'src/server/features/webhooks/webhooks.ts',
    search: 'if (Array.isArray(events)) this.addMissed(events, key)',
    replace: '',
    why: 'Waiting events end with a stop of all nodes.',
    tests: [SIM],
  },
  {
    name: 'webhook-file-not-flushed',
    file: 'src/server/features/webhooks/webhooks.ts',
    search: 'await this.savedState.close()',
    replace: '',
    why: 'A node that stops in order loses the events of its last second.',
    tests: [SIM],
  },
  {
    name: 'settled-at-failure',
    file: 'src/server/features/webhooks/webhook-queue.ts',
    search: 'const requestedDelayMs = Math.min(outcome.retryAfterMs, DELIVERY_TTL_MS)',
    replace: 'const requestedDelayMs = 0\n      this.callbacks.markSettled(event)',
    why: 'Other nodes forget an event that failed, and it ends with its sender.',
    tests: [SIM],
  },
  {
    name: 'missed-events-aged-by-date',
    file: 'src/server/features/webhooks/webhook-queue.ts',
    search: 'receivedAtMs: nowMs,\n      }))',
    replace: 'receivedAtMs: nowMs - Date.now() + event.timeMs }))',
    why: 'One start with a clock that is ahead erases the waiting events on all nodes.',
    tests: ['src/server/features/webhooks/webhook-queue.test.ts'],
  },
  {
    name: 'late-events-not-sorted',
    file: 'src/server/features/webhooks/webhook-queue.ts',
    search: 'if (subjectQueue.needsSort) sortSubjectQueue(subjectQueue)',
    replace: '',
    why: 'A receiver gets `offline` before the `online` that came first.',
    tests: [SIM],
  },
]
