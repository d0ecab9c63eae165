import type { Acceptor, AcceptorHost } from './acceptor.ts'
import {
  type AcceptRequest,
  type Ballot,
  type Proposal,
  type Value,
  type Vote,
  compareBallots,
} from './messages.ts'
import {
  type PollResult,
  findLatestProposal,
  isQuorumOfLatest,
  isStandalone,
  isTransitional,
  needsNewMembers,
  selectWritable,
} from './poll.ts'
import { isQuorum } from './quorum.ts'
import { computeNextMembers, haveSameIds } from './voter-set.ts'

export type Request =
  | { readonly type: 'prepare'; readonly ballot: Ballot }
  | { readonly type: 'accept'; readonly body: AcceptRequest }
  /** Like the acceptor's `pull` effect. A successful pull returns the vote from `to` unchanged. */
  | { readonly type: 'pull' }

/**
 * The I/O that a proposer asks for: one request to each of several nodes. The driver resumes the
 * task with the votes that this broadcast received, at most one per node. Any subset is safe.
 */
export interface Broadcast {
  readonly request: Request
  readonly to: readonly Vote[]
  /** Whether the driver may stop waiting for more votes. */
  readonly isEnough: (votes: readonly Vote[]) => boolean
}

/** One operation of a proposer. The driver must finish a task before it starts the next. */
export type ProposerTask<Result> = Generator<Broadcast, Result, readonly Vote[]>

/** After `no-quorum`, nothing was proposed. After `unknown`, a later proposer may still commit. */
export type Outcome = 'committed' | 'no-quorum' | 'unknown'

export interface ProposerHost extends AcceptorHost {
  /** The wall-clock time, which only seeds terms. */
  nowMs(): number
  /** The IDs of the nodes that must agree to bootstrap a cluster, including this node. */
  getBootstrapIds(): readonly string[]
}

/** A committed proposal, and the votes that committed it. */
interface Commit {
  readonly proposal: Proposal
  readonly votes: readonly Vote[]
}

/**
 * The CASPaxos proposer (see README.md). Each operation takes the result of a poll, which the
 * driver must start after the operation was requested and after the previous operation has
 * finished.
 */
export class Proposer {
  private readonly host: ProposerHost
  private readonly acceptor: Pick<Acceptor, 'state'>
  /** This process's last proposal, if it was committed and no prepare phase has started since. */
  private lastCommitted: Proposal | undefined
  /** The proposal with the highest ballot that any vote has reported to this process. */
  private latestSeen: Proposal | undefined
  private term = 0

  constructor(host: ProposerHost, acceptor: Pick<Acceptor, 'state'>) {
    this.host = host
    this.acceptor = acceptor
  }

  /** The ballot of this process's last commit. The replica has that commit and all earlier ones. */
  get committedBallot(): Ballot | undefined {
    return this.lastCommitted?.stamp
  }

  /** The voters, as far as this process knows. */
  get members(): readonly string[] {
    const latest = findLatestProposal([this.acceptor.state.accepted, this.latestSeen])
    return latest?.members ?? this.host.getBootstrapIds()
  }

  /** Evaluates the responses to a poll or a prepare request. */
  tally(votes: readonly Vote[]): PollResult {
    const latest = findLatestProposal(votes.map(({ accepted }) => accepted))
    this.latestSeen = findLatestProposal([this.latestSeen, latest])
    const hasQuorum = latest === undefined ? this.mayBootstrap(votes) : isQuorum(latest, votes)
    return { votes, latest, members: latest?.members ?? this.members, hasQuorum }
  }

  /**
   * Commits and applies the records that `change` returns. `change` runs once the replica has all
   * earlier commits. If it returns no records, the operation is a read.
   */
  *commit(poll: PollResult, change: () => readonly unknown[]): ProposerTask<Outcome> {
    if (!poll.hasQuorum) return 'no-quorum'
    // Check the promise now, not in the poll: another node may have begun to bootstrap since.
    if (isStandalone(poll) && this.acceptor.state.promised === undefined) {
      this.host.apply(change())
      return 'committed'
    }
    const last = yield* this.lead(poll)
    if (last === undefined) return 'unknown'
    const records = change()
    if (records.length === 0) return 'committed'
    return toOutcome(yield* this.propose(poll, last.stamp, { members: last.members, records }))
  }

  /** Brings all nodes up to date, then changes to `computeNextMembers` without `excludedIds`. */
  *reconcile(poll: PollResult, excludedIds: readonly string[] = []): ProposerTask<Outcome> {
    if (!poll.hasQuorum) return 'no-quorum'
    if (isStandalone(poll)) return 'committed'
    const last = yield* this.lead(poll)
    if (last === undefined) return 'unknown'
    const former = last.members
    const isChanging = excludedIds.length > 0 || needsNewMembers({ ...poll, members: former })
    // Only a node that accepts this no-op can become a voter: it has then persisted its voter ID.
    const awaited = isChanging ? selectWritable(poll.votes) : []
    const noOp = yield* this.propose(poll, last.stamp, { members: former, records: [] }, awaited)
    if (noOp === undefined || !isChanging) return toOutcome(noOp)
    const stoppingVotes = poll.votes.filter(({ phase }) => phase === 'stopping')
    const members = computeNextMembers(former, [
      ...selectWritable(noOp.votes),
      ...stoppingVotes,
    ]).filter((id) => !excludedIds.includes(id))
    if (members.length === 0 || haveSameIds(members, former)) return 'committed'
    const joint = { members, former, records: [] }
    return toOutcome(yield* this.proposeAndSettle(poll, noOp.proposal.stamp, joint))
  }

  /**
   * Makes the responding nodes the voters without the consent of a quorum. This is unsafe: commits
   * that only the absent voters have may be lost, and those voters can go on committing.
   */
  *forceNewCluster(poll: PollResult): ProposerTask<Outcome> {
    const { ballot, promises } = yield* this.prepare(poll)
    const members = computeNextMembers([], promises.votes)
    if (members.length === 0) return 'unknown'
    const value = { members, isInitial: true, records: promises.latest?.records ?? [] }
    return toOutcome(yield* this.proposeAndSettle(poll, ballot, value))
  }

  /**
   * Returns a proposal that this process has committed and that includes all commits from before
   * the poll. Skips phase 1 if the poll shows that no other proposer has taken over.
   */
  private *lead(poll: PollResult): ProposerTask<Proposal | undefined> {
    const { lastCommitted } = this
    const isStillLeading =
      lastCommitted !== undefined &&
      isQuorum(lastCommitted, poll.votes) &&
      poll.votes.every(({ promised }) => compareBallots(promised, lastCommitted.stamp) <= 0)
    if (isStillLeading) return lastCommitted
    const { ballot, promises } = yield* this.prepare(poll)
    if (!promises.hasQuorum) return undefined
    // The latest value may or may not be committed. Commit it unchanged before building on it.
    const value = promises.latest ?? createInitialValue(promises)
    return (yield* this.proposeAndSettle(poll, ballot, value))?.proposal
  }

  /** Phase 1a. A promise counts only once the replica has the records of the node that gave it. */
  private *prepare({ votes }: PollResult): ProposerTask<{ ballot: Ballot; promises: PollResult }> {
    this.lastCommitted = undefined
    // The clock makes it likely that a forced cluster outranks nodes left over from the old one.
    const terms = votes.map(({ promised }) => promised?.term ?? 0)
    this.term = Math.max(Math.floor(this.host.nowMs()) - 1, this.term, ...terms) + 1
    const ballot = { term: this.term, nodeId: this.host.nodeId, count: 0 }
    const isEnough = isQuorumOfLatest
    const promised = this.tally(yield { request: { type: 'prepare', ballot }, to: votes, isEnough })
    const pulled = yield { request: { type: 'pull' }, to: promised.votes, isEnough }
    return { ballot, promises: this.tally(pulled) }
  }

  /**
   * Commits a value and, if its configuration is joint or initial, then the plain configuration.
   */
  private *proposeAndSettle(
    poll: PollResult,
    after: Ballot,
    value: Value,
  ): ProposerTask<Commit | undefined> {
    const commit = yield* this.propose(poll, after, value)
    if (commit === undefined || !isTransitional(commit.proposal)) return commit
    return yield* this.propose(poll, commit.proposal.stamp, { members: value.members, records: [] })
  }

  /** Phase 2a, with the ballot that follows `after`. Also waits for the `awaited` nodes. */
  private *propose(
    poll: PollResult,
    after: Ballot,
    value: Value,
    awaited: readonly Vote[] = [],
  ): ProposerTask<Commit | undefined> {
    const proposal = { ...value, stamp: { ...after, count: after.count + 1 } }
    this.lastCommitted = undefined
    const votes = yield {
      request: { type: 'accept', body: { decision: proposal, after, voterId: this.host.voterId } },
      to: poll.votes,
      isEnough: (received) =>
        isQuorum(proposal, received) && awaited.every(({ nodeId }) => hasVoted(nodeId, received)),
    }
    if (!isQuorum(proposal, votes)) return undefined
    this.host.apply(proposal.records)
    this.lastCommitted = proposal
    return { proposal, votes }
  }

  private mayBootstrap(votes: readonly Vote[]): boolean {
    const { host } = this
    const objects = ({ nodeId, phase, isInDoubt }: Vote) =>
      isInDoubt || (nodeId === host.nodeId && phase === 'starting')
    return (
      this.latestSeen === undefined &&
      !votes.some(objects) &&
      host.getBootstrapIds().every((nodeId) => hasVoted(nodeId, votes))
    )
  }
}

/**
 * The first voters are the nodes that had to agree, and any other serving node that promised. Nodes
 * with a disk go first, so that one of them breaks ties.
 */
function createInitialValue({ members: bootstrapIds, votes }: PollResult): Value {
  const members = votes
    .filter(({ nodeId, phase }) => bootstrapIds.includes(nodeId) || phase === 'serving')
    .toSorted((a, b) => Number(b.hasDisk) - Number(a.hasDisk))
    .map((vote) => vote.voterId)
  return { members, isInitial: true, records: [] }
}

function hasVoted(nodeId: string, votes: readonly Vote[]): boolean {
  return votes.some((vote) => vote.nodeId === nodeId)
}

function toOutcome(commit: Commit | undefined): Outcome {
  return commit === undefined ? 'unknown' : 'committed'
}
