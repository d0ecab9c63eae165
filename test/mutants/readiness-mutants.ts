import type { Mutant } from './mutant.ts'

const SIM = 'test/long-running/sim/records.test.ts'

/** Mutants in the decision when a starting node serves. */
export const READINESS_MUTANTS: readonly Mutant[] = [
  {
    name: 'silence-is-final',
    file: 'src/server/cluster/membership/readiness.ts',
    search: "text: 'no answer', isFinal: false",
    replace: "text: 'no answer', isFinal: true",
    why: 'A node that reaches nobody serves at once, without a warning.',
    tests: [SIM],
  },
  {
    name: 'failed-fetch-counts',
    file: 'src/server/cluster/membership/initial-sync.ts',
    search: 'this.pullQueue.run(async () => catchUp(id))',
    replace: 'this.pullQueue.run(async () => catchUp(id)).catch(() => {})',
    why: 'A node is ready although the records have not arrived.',
    tests: [SIM],
  },
  {
    name: 'records-not-awaited',
    file: 'src/server/cluster/membership/initial-sync.ts',
    search: 'if (catchUp === undefined) return result',
    replace: 'return result',
    why: 'A node is ready with the endpoints, and admits revoked tokens for a moment.',
    tests: [SIM],
  },
  {
    name: 'uninformed-for-ever',
    file: 'src/server/cluster/membership/cluster-join.ts',
    search: "this.state === 'waiting' || this.isUnsynced",
    replace: "this.state === 'waiting'",
    why: 'The alert of a node that began without the records never ends.',
    tests: [SIM],
  },
]
