import type { Vote } from './messages.ts'
import { findAbsentMembers, findMemberId } from './quorum.ts'

/** The size beyond which no voter is added, which keeps proposals small. */
const MEMBERS_MAX = 255
/** The smallest voter set that survives the failure of any one voter. */
const FAULT_TOLERANT_SIZE = 3

/**
 * Chooses the next voter set from the nodes that responded. This policy affects only availability:
 * joint consensus makes a change to any set safe.
 *
 * - A serving node is added and a stopping node is removed, unless all nodes are stopping.
 * - A node without a disk is a voter only if no node has one.
 * - An absent voter is removed, except that two present voters keep a third until a new node
 *   replaces it. It may return in time to cover for the next failure.
 * - Beyond three voters, new nodes go first. They then win the tie if a blue-green deployment kills
 *   the old half.
 */
export function computeNextMembers(
  members: readonly string[],
  votes: readonly Vote[],
): readonly string[] {
  const needsDisk = votes.some(({ hasDisk }) => hasDisk)
  const eligibleVotes = votes.filter(
    ({ phase, hasDisk }) => phase !== 'stopping' && hasDisk >= needsDisk,
  )
  const keptVotes = new Map<string, Vote>()
  for (const vote of eligibleVotes) {
    const id = findMemberId(vote, members)
    // If a disk was copied, the original keeps its place and the copies join as new nodes.
    if (id !== undefined && (!keptVotes.has(id) || id === vote.voterId || id === vote.nodeId))
      keptVotes.set(id, vote)
  }
  const newIds = eligibleVotes
    .filter((vote) => vote.phase === 'serving' && ![...keptVotes.values()].includes(vote))
    .map((vote) => vote.voterId)
    .sort()
  const presentCount = keptVotes.size + newIds.length
  if (presentCount === 0) return members
  const absentIds = findAbsentMembers(members, votes)
  const keepsAbsent = presentCount === FAULT_TOLERANT_SIZE - 1 && absentIds.length > newIds.length
  const keptIds = members.flatMap((id) => {
    const vote = keptVotes.get(id)
    if (vote !== undefined) return vote.voterId
    return keepsAbsent && id === absentIds[0] ? id : []
  })
  const addedIds = newIds.slice(0, Math.max(0, MEMBERS_MAX - keptIds.length))
  return presentCount > FAULT_TOLERANT_SIZE ? [...addedIds, ...keptIds] : [...keptIds, ...addedIds]
}

export function haveSameIds(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((id, i) => id === right[i])
}
