import type { Proposal, Vote } from './voter.ts'

/** The maximum size of the voter set, so that a proposal always fits in one RPC. */
const MEMBERS_MAX = 255

/**
 * Returns the member that a vote counts for. A node restarted under a new ID votes as the ID that
 * its `state_dir` had before. A vote never counts for two members, so a copied directory adds no
 * votes.
 */
export function findMemberId({ ids }: Vote, members: readonly string[]): string | undefined {
  return ids.findLast((id) => members.includes(id))
}

/** Returns the members that are not represented by any vote. */
export function findAbsentMembers(members: readonly string[], votes: readonly Vote[]): string[] {
  const present = new Set(votes.map((vote) => findMemberId(vote, members)))
  return members.filter((id) => !present.has(id))
}

/**
 * Whether more than half of the members are present. If exactly half are, the first member breaks
 * the tie.
 */
export function isMajority(members: readonly string[], absent: readonly string[]): boolean {
  const margin = members.length - 2 * absent.length
  return margin > 0 || (margin === 0 && !absent.includes(members[0] as string))
}

/**
 * Whether the votes form a quorum of the members and, during a membership change, of the former
 * members too.
 *
 * A node that has accepted no proposal may have lost its `state_dir`, along with a vote that it
 * cast on the other side of a partition. Its vote therefore counts only if no member is absent.
 */
export function isQuorum(
  { members, former }: Pick<Proposal, 'members' | 'former'>,
  votes: readonly Vote[],
): boolean {
  const votesWithState = votes.filter(({ accepted }) => accepted !== undefined)
  return [members, former ?? members].every(
    (ids) =>
      findAbsentMembers(ids, votes).length === 0 ||
      isMajority(ids, findAbsentMembers(ids, votesWithState)),
  )
}

/**
 * Computes the next voter set from the nodes that responded. Existing members keep their order.
 *
 * - A serving node is added and a stopping node is removed. If all nodes are stopping, nothing
 *   changes.
 * - A node without a `state_dir` is a voter only if no node in the cluster has one.
 * - An absent member stays, since it may only be partitioned. Each added node replaces one absent
 *   member, and further absent members are removed as needed to keep the present nodes a majority.
 */
export function computeNextMembers(
  members: readonly string[],
  votes: readonly Vote[],
): readonly string[] {
  const needsDisk = votes.some(({ hasDisk }) => hasDisk)
  const eligible = votes.filter(
    ({ phase, hasDisk }) => phase !== 'stopping' && hasDisk >= needsDisk,
  )
  const findVoteFor = (id: string) =>
    eligible.find(({ nodeId }) => nodeId === id) ??
    eligible.find((vote) => findMemberId(vote, members) === id)
  const kept = members.flatMap((id) => findVoteFor(id) ?? [])
  const added = eligible.filter((vote) => vote.phase === 'serving' && !kept.includes(vote))
  const present = [...kept, ...added].map(({ nodeId }) => nodeId)
  if (present.length === 0) return members
  const absent = findAbsentMembers(members, votes)
  const retainedCount = Math.max(0, Math.min(absent.length - added.length, present.length - 1))
  const retainedAbsent = new Set(absent.slice(0, retainedCount))
  const remaining = members.flatMap(
    (id) => findVoteFor(id)?.nodeId ?? (retainedAbsent.has(id) ? id : []),
  )
  return [...remaining, ...added.map(({ nodeId }) => nodeId).sort()].slice(0, MEMBERS_MAX)
}
