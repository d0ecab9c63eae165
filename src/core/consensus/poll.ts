import { type Proposal, type Vote, compareBallots } from './messages.ts'
import { isQuorum } from './quorum.ts'
import { computeNextMembers, haveSameIds } from './voter-set.ts'

/** What the responses to a poll or a prepare request show. */
export interface PollResult {
  readonly votes: readonly Vote[]
  /** The accepted proposal with the highest ballot, or undefined if the votes contain none. */
  readonly latest: Proposal | undefined
  /** The voters. Before the first proposal, the IDs of the nodes that must agree to bootstrap. */
  readonly members: readonly string[]
  readonly hasQuorum: boolean
}

export function findLatestProposal(
  proposals: readonly (Proposal | undefined)[],
): Proposal | undefined {
  return proposals.reduce((a, b) => (compareBallots(b?.stamp, a?.stamp) > 0 ? b : a), undefined)
}

/** Whether the votes form a quorum of the latest configuration that they report. */
export function isQuorumOfLatest(votes: readonly Vote[]): boolean {
  const latest = findLatestProposal(votes.map(({ accepted }) => accepted))
  return latest !== undefined && isQuorum(latest, votes)
}

/** Whether the polling node has no cluster, and no other node is ready to form one. */
export function isStandalone({ latest, members, votes }: PollResult): boolean {
  const activeVotes = votes.filter(({ phase }) => phase !== 'starting')
  return latest === undefined && members.length === 1 && activeVotes.length === 1
}

export function selectWritable(votes: readonly Vote[]): Vote[] {
  return votes.filter(({ diskError }) => diskError === undefined)
}

export function needsNewMembers({ members, votes }: PollResult): boolean {
  return !haveSameIds(computeNextMembers(members, selectWritable(votes)), members)
}

/**
 * Whether the voter set needs to change or a node is missing the latest proposal. Also true if that
 * proposal has records: unless a no-op replaces it, a later proposer applies them again, possibly
 * after they have been deleted and their tombstones purged.
 */
export function needsReconcile(poll: PollResult): boolean {
  const { votes, latest, hasQuorum } = poll
  if (!hasQuorum || isStandalone(poll)) return false
  if (latest === undefined || isTransitional(latest) || latest.records.length > 0) return true
  const isLagging = ({ phase, accepted }: Vote) =>
    phase === 'serving' && compareBallots(accepted?.stamp, latest.stamp) !== 0
  return selectWritable(votes).some(isLagging) || needsNewMembers(poll)
}

/** Whether the next proposal must be the plain configuration of the same `members`. */
export function isTransitional({ former, isInitial = false }: Proposal): boolean {
  return former !== undefined || isInitial
}
