import type { Fault } from './fault.ts'

const SIM = 'test/campaigns/sim/records.test.ts'

/** Faults in the decision when a starting node serves. */
export const READINESS_FAULTS: readonly Fault[] = [
  {
    name: 'silence-is-final',
    file: 'src/server/peers/readiness.ts',
    search: "text: 'no answer', isFinal: false",
    replace: "text: 'no answer', isFinal: true",
    why: 'A node that reaches nobody serves at once, without a warning.',
    tests: [SIM],
  },
  {
    name: 'failed-fetch-counts',
    file: 'src/server/peers/node-visits.ts',
    search: 'this.pulls.run(async () => catchUp(id))',
    replace: 'this.pulls.run(async () => catchUp(id)).catch(() => {})',
    why: 'A node is ready although the records have not arrived.',
    tests: [SIM],
  },
  {
    name: 'records-not-awaited',
    file: 'src/server/peers/node-visits.ts',
    search: 'if (catchUp === undefined) return finding',
    replace: 'return finding',
    why: 'A node is ready with the endpoints, and admits revoked tokens for a moment.',
    tests: [SIM],
  },
  {
    name: 'uninformed-for-ever',
    file: 'src/server/peers/cluster-join.ts',
    search: "this.state === 'waiting' || this.isUnsynced",
    replace: "this.state === 'waiting'",
    why: 'The alert of a node that began without the records never ends.',
    tests: [SIM],
  },
]
