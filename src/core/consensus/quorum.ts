import type { Configuration, Vote } from './messages.ts'

/** Returns the voter that a vote counts for: the latest of its disk's IDs that is in the set. */
export function findMemberId({ ids }: Vote, members: readonly string[]): string | undefined {
  return ids.findLast((id) => members.includes(id))
}

/** Returns the IDs of the voters that did not vote. */
export function findAbsentMembers(members: readonly string[], votes: readonly Vote[]): string[] {
  const presentIds = new Set(votes.map((vote) => findMemberId(vote, members)))
  return members.filter((id) => !presentIds.has(id))
}

/** Whether more than half of the voters are present, or exactly half including the first. */
export function isMajorityPresent(
  members: readonly string[],
  absentIds: readonly string[],
): boolean {
  const majorityMargin = members.length - 2 * absentIds.length
  return majorityMargin > 0 || (majorityMargin === 0 && !absentIds.includes(members[0] as string))
}

/** Whether the votes form a quorum. A joint configuration needs a majority of both voter sets. */
export function isQuorum(
  { members, former, isInitial = false }: Configuration,
  votes: readonly Vote[],
): boolean {
  if (isInitial) return findAbsentMembers(members, votes).length === 0
  // Every voter has accepted a proposal. A node that has not can only match a voter set that 0.4.0
  // stored in members.json, which lists node IDs, and then it has lost its disk.
  const votesWithState = votes.filter(({ accepted }) => accepted !== undefined)
  return [members, former ?? members].every((ids) =>
    isMajorityPresent(ids, findAbsentMembers(ids, votesWithState)),
  )
}
