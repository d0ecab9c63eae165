import type { Decision, Vote } from './voter.ts'

/** More nodes than this do not count, so that a decision always fits in a call. */
const MEMBERS_MAX = 255

/**
 * The member for which a node votes. A node that was restarted under a new id votes for the id
 * that its `state_dir` had before. It never votes for two, so a copied directory adds no vote.
 */
export function memberOf({ ids }: Vote, members: readonly string[]): string | undefined {
  return ids.findLast((id) => members.includes(id))
}

/** The members for which none of the nodes votes. */
export function absentOf(members: readonly string[], votes: readonly Vote[]): string[] {
  const present = new Set(votes.map((vote) => memberOf(vote, members)))
  return members.filter((id) => !present.has(id))
}

/** Whether more than half of the members are present, or half of them with the first one. */
export function isMajority(members: readonly string[], absent: readonly string[]): boolean {
  const lead = members.length - 2 * absent.length
  return lead > 0 || (lead === 0 && !absent.includes(members[0] as string))
}

/**
 * Whether the nodes may decide for the members, and during a change also for the former members.
 *
 * A node that holds no decision may have lost its `state_dir`, and with it a vote that it gave to
 * the other side of a partition. So it counts only if no member at all is absent.
 */
export function isQuorum(
  { members, former }: Pick<Decision, 'members' | 'former'>,
  votes: readonly Vote[],
): boolean {
  const informed = votes.filter(({ accepted }) => accepted !== undefined)
  return [members, former ?? members].every(
    (ids) => absentOf(ids, votes).length === 0 || isMajority(ids, absentOf(ids, informed)),
  )
}

/**
 * Returns who should count, given the nodes that have answered. Members keep their order.
 *
 * - A node that serves is added, and one that stops is dropped. If all stop, nothing changes.
 * - A node without a `state_dir` counts only in a cluster in which no node has one.
 * - An absent member stays, since it may only be cut off. Each added node takes the place of one,
 *   and so many more are dropped that those who are present remain a majority.
 */
export function nextMembers(members: readonly string[], votes: readonly Vote[]): readonly string[] {
  const needsDisk = votes.some(({ hasDisk }) => hasDisk)
  const staying = votes.filter(({ phase, hasDisk }) => phase !== 'stopping' && hasDisk >= needsDisk)
  const holderOf = (id: string) =>
    staying.find(({ nodeId }) => nodeId === id) ??
    staying.find((vote) => memberOf(vote, members) === id)
  const kept = members.flatMap((id) => holderOf(id) ?? [])
  const added = staying.filter((vote) => vote.phase === 'serving' && !kept.includes(vote))
  const present = [...kept, ...added].map(({ nodeId }) => nodeId)
  if (present.length === 0) return members
  const absent = absentOf(members, votes)
  const waitedFor = Math.max(0, Math.min(absent.length - added.length, present.length - 1))
  const awaited = new Set(absent.slice(0, waitedFor))
  const remaining = members.flatMap((id) => holderOf(id)?.nodeId ?? (awaited.has(id) ? id : []))
  return [...remaining, ...added.map(({ nodeId }) => nodeId).sort()].slice(0, MEMBERS_MAX)
}
