import { toNodeId } from '#core/consensus/messages.ts'
import { type PollResult, selectWritable } from '#core/consensus/poll.ts'
import { findAbsentMembers, findMemberId, isQuorum } from '#core/consensus/quorum.ts'

/** Whether a quorum has responded and can also persist a proposal. */
export function hasWritableQuorum({ hasQuorum, latest, votes }: PollResult): boolean {
  return hasQuorum && (latest === undefined || isQuorum(latest, selectWritable(votes)))
}

/** Whether a voter has failed, and the failure of one more could lose the quorum. */
export function isQuorumAtRisk({ latest, votes }: PollResult): boolean {
  const writableVotes = selectWritable(votes)
  return (
    latest !== undefined &&
    findAbsentMembers(latest.members, writableVotes).length > 0 &&
    writableVotes.some((_, index) => !isQuorum(latest, writableVotes.toSpliced(index, 1)))
  )
}

/** Returns the voters, including those that an unfinished membership change still depends on. */
export function listVoters({ members, latest, votes }: PollResult): string[] {
  return [...new Set([...members, ...findAbsentMembers(latest?.former ?? [], votes)])]
}

/** Says how many voters are available, and what is wrong with each of the others. */
export function describeVoters(poll: PollResult): string {
  const voters = listVoters(poll)
  const failures = voters.flatMap((id) => {
    const nodeId = toNodeId(id)
    const vote = poll.votes.find((candidate) => findMemberId(candidate, voters) === id)
    if (vote?.diskError !== undefined)
      return `${vote.nodeId} cannot write to its state_dir: ${vote.diskError}`
    if (vote !== undefined && (vote.accepted !== undefined || poll.latest === undefined)) return []
    const hasRestarted = poll.votes.some((candidate) => candidate.nodeId === nodeId)
    return `${nodeId} ${hasRestarted ? 'restarted without its state' : 'is unreachable'}`
  })
  if (failures.length === 0) return 'the node has not found all nodes of its cluster'
  const availableCount = voters.length - failures.length
  return `${availableCount} of ${voters.length} voters available (${failures.join('; ')})`
}

/** Says why a write has no quorum. */
export function formatNoQuorumError(poll: PollResult): string {
  const withRemedy = (reason: string): string =>
    `the node ${reason}; ask another node, or see "piko cluster members"`
  const voters = listVoters(poll)
  const absentIds = findAbsentMembers(voters, poll.votes).map(toNodeId)
  // A bootstrap needs every node, not only a majority.
  if (absentIds.length === 0 || poll.latest === undefined)
    return withRemedy('has not found all of its cluster')
  const count = `${voters.length - absentIds.length} of the ${voters.length}`
  const absent = `absent: ${absentIds.join(', ')}`
  return withRemedy(`reaches only ${count} voters (${absent})`)
}
