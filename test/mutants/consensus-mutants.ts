import type { Mutant } from './mutant.ts'

/** The test stops at the first batch of seeds with a violation. */
const SIMULATION = {
  tests: ['test/long-running/sim/consensus.test.ts'],
  env: { PIKO_REPETITIONS: '1500' },
}

/** Broken variants of the consensus protocol. Each yields a history that Porcupine rejects. */
export const CONSENSUS_MUTANTS: readonly Mutant[] = [
  {
    name: 'promise-skipped',
    file: 'src/core/consensus/acceptor.ts',
    search: 'return yield* this.advance(ballot, this.state.accepted)',
    replace: 'return this.state',
    why: 'A deposed proposer still commits.',
    ...SIMULATION,
  },
  {
    name: 'low-ballot-accepted',
    file: 'src/core/consensus/acceptor.ts',
    search: 'compareBallots(ballot, this.state.promised) <= 0',
    replace: 'false',
    why: 'Two proposers commit conflicting writes.',
    ...SIMULATION,
  },
  {
    name: 'quorum-one-too-small',
    file: 'src/core/consensus/quorum.ts',
    search: 'members.length - 2 * absentIds.length',
    replace: 'members.length - 2 * (absentIds.length - 1)',
    why: 'A minority commits.',
    ...SIMULATION,
  },
  {
    name: 'both-halves-win-tie',
    file: 'src/core/consensus/quorum.ts',
    search: '!absentIds.includes(members[0] as string)',
    replace: 'true',
    why: 'Both nodes of a partitioned two-node cluster commit.',
    ...SIMULATION,
  },
  {
    name: 'no-joint-consensus',
    file: 'src/core/consensus/quorum.ts',
    search: '[members, former ?? members].every',
    replace: '[members].every',
    why: 'The old and the new voters commit independently.',
    ...SIMULATION,
  },
  {
    name: 'vote-before-persist',
    file: 'src/server/state/records/consensus/voter.ts',
    search: "=== 'persist') await this.persist()",
    replace: "=== 'persist') this.persist().catch(() => {})",
    why: 'A crash erases a vote that was counted.',
    ...SIMULATION,
  },
  {
    name: 'acceptor-skips-catch-up',
    file: 'src/core/consensus/acceptor.ts',
    search: "else yield { type: 'pull', from: proposer }",
    replace: '',
    why: 'A voter vouches for commits that it lacks.',
    ...SIMULATION,
  },
  {
    name: 'proposer-skips-catch-up',
    file: 'src/core/consensus/proposer.ts',
    search: "yield { request: { type: 'pull' }, to: promised.votes, isEnough }",
    replace: 'promised.votes',
    why: 'A new proposer compares against stale records.',
    ...SIMULATION,
  },
  {
    name: 'accepted-value-dropped',
    file: 'src/core/consensus/proposer.ts',
    search: 'promises.latest ?? createInitialValue(promises)',
    replace: '{ ...(promises.latest ?? createInitialValue(promises)), records: [] }',
    why: "A new proposer loses its predecessor's last commit.",
    ...SIMULATION,
  },
  {
    name: 'deposed-proposer-reads',
    file: 'src/core/consensus/proposer.ts',
    search: 'compareBallots(promised, lastCommitted.stamp) <= 0',
    replace: 'true',
    why: 'A former coordinator serves stale reads.',
    ...SIMULATION,
  },
  {
    name: 'wiped-voter-counts',
    file: 'src/core/consensus/quorum.ts',
    search: '  const votesWithState = votes.filter(({ accepted }) => accepted !== undefined)',
    replace:
      'const votesWithState = votes.map((vote) => ({ ...vote, ids: [...vote.ids, ' +
      '...members.filter((id) => id.startsWith(vote.nodeId + "#"))] }))',
    why: 'A node that has lost its disk votes as its predecessor.',
    ...SIMULATION,
  },
]
