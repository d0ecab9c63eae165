import type { Fault } from './fault.ts'

/** Faults in workers, events, webhooks and usage. */
export const FEATURE_FAULTS: readonly Fault[] = [
  {
    name: 'starved-worker-killed',
    file: 'src/workers/worker-process.ts',
    search: 'this.silentMs - (queued - this.firstQueuedMs)',
    replace: 'this.silentMs',
    why: 'A busy machine kills workers that only wait for a core.',
    tests: ['src/workers/worker-process.test.ts'],
  },
  {
    name: 'one-caller-takes-all-look-ups',
    file: 'src/agent/network/name-resolver.ts',
    search: 'share.threads >= LOOKUPS_MAX - this.running.size',
    replace: 'this.running.size >= LOOKUPS_MAX',
    why: 'The hanging names of one caller delay the good names of all others.',
    tests: ['src/agent/network/name-resolver.test.ts'],
  },
  {
    name: 'wanted-look-ups-ended',
    file: 'src/agent/network/name-resolver.ts',
    search: 'if (abandoned < this.running.size) return this.sweepSoon()',
    replace: '',
    why: 'A client that leaves ends the look-ups of others.',
    tests: ['src/agent/network/name-resolver.test.ts'],
  },
  {
    name: 'lost-connection-stops-worker',
    file: 'src/server/workers/worker-pool.ts',
    search: 'void this.dispatch.recover(worker.taker)',
    replace: '',
    why: 'A worker that once had no descriptor for a connection never gets another one.',
    tests: ['src/server/workers/worker-pool.test.ts'],
  },
  {
    name: 'unfinished-enrollment-ignored',
    file: 'src/server/features/agents/enrollment/enrollment-ledger.ts',
    search: ' || last?.entries.some((entry) => this.isUnfinished(entry))',
    replace: '',
    why: 'A use of a join key that a killed node had given away is given away again.',
    tests: ['test/system/enrollment.test.ts'],
  },
  {
    name: 'refusal-pauses-webhook',
    file: 'src/server/features/webhooks/webhook-queue.ts',
    search: "if (outcome.kind === 'failed') this.slowDown(",
    replace: 'this.slowDown(',
    why: 'One event that a receiver refuses delays the events of all subjects.',
    tests: ['src/server/features/webhooks/webhook-queue.test.ts'],
  },
  {
    name: 'restarted-peer-not-read',
    file: 'src/server/calls/shared-lists.ts',
    search: ' || startedMs !== order.startedMs(id)',
    replace: '',
    why: 'Events that only the disk of a restarted node has never reach the node that sends.',
    tests: ['src/server/calls/shared-lists.test.ts'],
  },
  {
    name: 'lost-usage-not-named',
    file: 'src/server/features/usage/usage-index.ts',
    search: 'if (!newest.has(id)) add(',
    replace: 'if (false) add(',
    why: 'A total that lacks whole hours looks complete.',
    tests: ['src/server/features/usage/usage-view.test.ts'],
  },
]
