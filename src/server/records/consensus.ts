import { type ClusterNode, getReportedStatus } from '../../cluster/node.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import { shapeValidator } from '../../std/shape.ts'
import { type Calls, defineCall, handler } from '../rpc/call.ts'
import { findAbsentMembers, isMajority, isQuorum, computeNextMembers } from './members.ts'
import { RecordError } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import type { Replica } from './replica.ts'
import {
  type Proposal,
  type Ballot,
  type Vote,
  Voter,
  compareBallots,
  parseProposal,
  parseBallot,
} from './voter.ts'

/**
 * Longer than the default RPC timeout, because a voter may have to pull records before it accepts.
 */
const ACCEPT_TIMEOUT_MS = 5_000

/**
 * Asks a voter for its state. With a ballot (`stamp`) this is the Paxos prepare request: the voter
 * first promises to reject lower ballots.
 */
const POLL_CALL = defineCall<{ readonly stamp?: Ballot | undefined }, Vote>({
  name: 'majority.poll',
  parse: (body) => {
    const fields = shapeValidator({ stamp: 'object?' })(body)
    return fields && { stamp: parseBallot(fields.stamp) }
  },
  needsSecret: true,
  merge: 'primary',
})

/** The Paxos accept request: asks a voter to accept a proposal (see `Voter.accept`). */
const ACCEPT_CALL = defineCall<
  { readonly decision: Proposal; readonly after?: Ballot | undefined },
  Vote
>({
  name: 'majority.accept',
  parse: (body) => {
    const fields = shapeValidator({ decision: 'object', after: 'object?' })(body)
    const decision = parseProposal(fields?.decision)
    return decision && { decision, after: parseBallot(fields?.after) }
  },
  needsSecret: true,
  merge: 'primary',
})

export interface ConsensusOptions {
  readonly nodeId: string
  readonly calls: Calls
  readonly nodes: () => Iterable<ClusterNode>
  readonly isShared: boolean
  readonly nowMs: () => number
  readonly replica: Pick<Replica, 'parse' | 'merge' | 'hasFinishedStartup'>
  readonly replicator: { pull(nodeId: string): Promise<unknown> }
}

/** The result of polling the voters. */
export interface PollResult {
  readonly votes: readonly Vote[]
  /** The accepted proposal with the highest ballot, or undefined if no voter has accepted any. */
  readonly latest: Proposal | undefined
  readonly members: readonly string[]
  readonly hasQuorum: boolean
}

/** The voters taking part in a round, and the last proposal known to be committed. */
interface Round {
  readonly votes: readonly Vote[]
  readonly last: Proposal
}

/**
 * Reaches consensus among the voting members on writes that must happen only once. It is a Paxos
 * variant that replicates a single value, the latest proposal. There is no log: the records are the
 * state, and a node that has missed a commit pulls them.
 *
 *     poll ─▶ quorum? ─▶ prepare ─▶ pull ─▶ re-propose the last value ─▶ accept ─▶ apply
 *                        └── only if another node has proposed since ──┘
 *
 * Guarantees: commits are totally ordered, and each proposal is built from the records of all
 * earlier commits. Its records take effect only once a quorum has persisted it, so nothing is ever
 * rolled back. This holds under any partition, crash or clock skew, because only votes count, never
 * gossip or time. A proposal that fails after the accept phase has begun may still be completed by
 * the next proposer. Membership changes also go through consensus, so a minority cannot change the
 * voter set.
 *
 * The guarantees do not hold where the nodes lack the information to uphold them: while a node
 * before 0.4.0 is the coordinator, after `removeAbsentMembers` on one side of a partition, after a
 * `state_dir` was rolled back to an older copy or most of them were lost, and for a node with an
 * empty `state_dir` that finds no trace of its cluster.
 *
 * A node that has never had a peer skips consensus and stores nothing.
 */
export class Consensus {
  readonly voter: Voter
  readonly handlers = [
    handler(POLL_CALL, async ({ stamp }) => this.vote(stamp)),
    handler(ACCEPT_CALL, async ({ decision, after }) => this.accept(decision, after)),
  ]
  /** The most recent poll result, or undefined before the first poll. */
  lastPoll: PollResult | undefined
  isStopping = false
  /** See `Vote.isInDoubt`. */
  isInDoubt = (): boolean => false
  private readonly options: ConsensusOptions
  private readonly rounds = new SerialQueue()
  /** The last proposal that this process committed, as long as it knows of no later one. */
  private lastCommitted: Proposal | undefined
  /** The highest term that this process has used. */
  private term = 0
  /**
   * The voter set as last observed. Until a first proposal is committed, all of them must respond.
   */
  private knownMembers: readonly string[] = []
  private isJoining = true
  /**
   * The nodes that did not respond to their last poll. The next proposal does not wait for them.
   */
  private readonly unresponsive = new Set<string>()

  constructor(options: ConsensusOptions) {
    this.options = options
    this.voter = new Voter(options)
  }

  /**
   * The ballot of this node's last commit. The node has the records of that and all earlier
   * commits.
   */
  get stamp(): Ballot | undefined {
    return this.lastCommitted?.stamp
  }

  /** The voting members, as far as this node knows. */
  get members(): readonly string[] {
    const latest = findLatestProposal([this.voter.persistedState.accepted, this.lastPoll?.latest])
    return (
      latest?.members ?? (this.knownMembers.length > 0 ? this.knownMembers : [this.options.nodeId])
    )
  }

  /** Returns the peers known to gossip, except those that have left. */
  getPeers(): ClusterNode[] {
    const { nodeId, nodes, isShared } = this.options
    const isOther = (node: ClusterNode) => node.id !== nodeId && getReportedStatus(node) !== 'left'
    return isShared ? [...nodes()].filter(isOther) : []
  }

  /** Returns the IDs of the reachable nodes that support voting, starting with the local node. */
  voters(): string[] {
    const capable = this.getPeers().filter(
      (node) => node.status === 'reachable' && supportsVoting(node),
    )
    return [this.options.nodeId, ...capable.map(({ id }) => id)]
  }

  /** Asks the voters for their state without changing it. Never rejects. */
  async poll(ids = this.voters()): Promise<PollResult> {
    if (this.isJoining && this.options.replica.hasFinishedStartup) this.recordStartupPeers()
    const answers = await this.requestVotes(ids, undefined)
    const reachable = this.voters()
    for (const id of this.unresponsive) if (!reachable.includes(id)) this.unresponsive.delete(id)
    for (const id of ids) this.unresponsive.add(id)
    for (const { nodeId } of answers) this.unresponsive.delete(nodeId)
    this.lastPoll = this.tallyVotes(answers)
    return this.lastPoll
  }

  /**
   * Calls `draft` once this node has the records of all earlier commits, and resolves with the
   * drafted versions once they are committed and applied locally. Rejects with a RecordError:
   * `minority` means that nothing was committed, and `not-confirmed` that the outcome is unknown.
   */
  async commit(draft: () => readonly SharedRecord[]): Promise<readonly SharedRecord[]> {
    return this.rounds.run(async () => {
      const round = await this.beginRound(await this.pollResponsiveFirst())
      const records = draft()
      if (round !== undefined && records.length > 0) {
        await this.propose(round, { members: round.last.members, records })
      }
      void this.options.replica.merge(records, false)
      return records
    })
  }

  /**
   * Brings lagging voters up to date and updates the voter set (see `computeNextMembers`). Rejects
   * like `commit`.
   */
  async reconcile(): Promise<void> {
    await this.rounds.run(async () => {
      const poll = await this.poll()
      if (needsReconcile(poll)) await this.changeMembers(poll, (members) => members)
    })
  }

  /** Makes the responding nodes the only members, even if they are not a quorum. */
  async removeAbsentMembers(): Promise<readonly string[]> {
    return this.rounds.run(async () => {
      const poll = await this.poll()
      const absent = findAbsentMembers(poll.members, poll.votes)
      if (!poll.hasQuorum) await this.prepare(poll, computeNextMembers([], poll.votes))
      else await this.changeMembers(poll, (members) => members.filter((id) => !absent.includes(id)))
      await this.poll()
      return absent
    })
  }

  /**
   * Records the peers seen during startup, so that this node never bootstraps a voter set without
   * them.
   */
  private recordStartupPeers(): void {
    const getPeers = this.getPeers().flatMap((node) => (supportsVoting(node) ? node.id : []))
    this.knownMembers = [...new Set([...this.knownMembers, this.options.nodeId, ...getPeers])]
    this.isJoining = this.isInDoubt()
  }

  private async pollResponsiveFirst(): Promise<PollResult> {
    const poll = await this.poll(this.voters().filter((id) => !this.unresponsive.has(id)))
    return poll.hasQuorum || this.unresponsive.size === 0 ? poll : this.poll()
  }

  /**
   * Starts a round, running the prepare phase if needed. Returns undefined on a node that has
   * always been alone.
   */
  private async beginRound(poll: PollResult): Promise<Round | undefined> {
    if (!poll.hasQuorum) throw createNoQuorumError(poll)
    if (isAlone(poll)) return undefined
    const { lastCommitted } = this
    const isStillProposer =
      lastCommitted &&
      poll.votes.every(({ promised }) => compareBallots(promised, lastCommitted.stamp) <= 0)
    return isStillProposer === true
      ? { votes: poll.votes, last: lastCommitted }
      : this.prepare(poll)
  }

  /**
   * Runs Paxos phase 1. It fences off the previous proposer and completes its last proposal, which
   * may or may not have reached a quorum. If `forcedMembers` is given, it becomes the new voter
   * set.
   */
  private async prepare(
    { votes: polledVotes }: PollResult,
    forcedMembers?: readonly string[],
  ): Promise<Round> {
    const { nodeId, nowMs, replicator } = this.options
    this.lastCommitted = undefined
    // Terms start from the wall clock only to make it likely that a rebuilt cluster outranks a node
    // of the old one. Safety does not depend on it.
    const terms = polledVotes.map(({ promised: promises }) => promises?.term ?? 0)
    this.term = Math.max(Math.floor(nowMs()) - 1, this.term, ...terms) + 1
    const stamp = { term: this.term, nodeId, count: 0 }
    const promises = await this.requestVotes(getNodeIds(polledVotes), stamp)
    const poll = this.tallyVotes(
      await collectFulfilled(promises, async (vote) => {
        if (vote.nodeId !== nodeId) await replicator.pull(vote.nodeId)
        return vote
      }),
    )
    if (forcedMembers === undefined && !poll.hasQuorum) throw createUnconfirmedError()
    const { members, votes: answers, latest } = poll
    const { former, records = [] } = latest ?? {}
    const content = forcedMembers === undefined ? { members, former } : { members: forcedMembers }
    const before = { votes: answers, last: { stamp, members, records: [] } }
    const round = await this.propose(before, { ...content, records })
    void this.voter.applyCommitted(records)
    if (round.last.former === undefined) return round
    return this.propose(round, { members, records: [] })
  }

  /**
   * Changes the voter set by joint consensus, in two proposals. The first needs a quorum of both
   * the old and the new set.
   */
  private async changeMembers(
    poll: PollResult,
    edit: (members: readonly string[]) => readonly string[],
  ) {
    const initialRound = await this.beginRound(poll)
    if (initialRound === undefined) return
    const former = initialRound.last.members
    // Add a node only after it has accepted a proposal. A node that cannot accept would block the
    // next one.
    const round = await this.propose(initialRound, { members: former, records: [] })
    const acceptedIds = getNodeIds(round.votes)
    const isEligible = (vote: Vote) =>
      acceptedIds.includes(vote.nodeId) || vote.phase === 'stopping'
    const members = edit(computeNextMembers(former, poll.votes.filter(isEligible)))
    if (areEqual(members, former)) return
    const joint = await this.propose(round, { members, former, records: [] })
    await this.propose(joint, { members, records: [] })
  }

  /** Runs Paxos phase 2. Resolves once a quorum has accepted the proposal that follows `last`. */
  private async propose({ votes: participants, last }: Round, content: Omit<Proposal, 'stamp'>) {
    const { nodeId, calls } = this.options
    const decision = { ...content, stamp: { ...last.stamp, count: last.stamp.count + 1 } }
    const after = last.stamp
    this.lastCommitted = undefined
    const answers = await collectFulfilled(getNodeIds(participants), async (id) =>
      id === nodeId
        ? this.accept(decision, after)
        : calls.call(id, ACCEPT_CALL, { decision, after }, ACCEPT_TIMEOUT_MS),
    )
    if (!isQuorum(decision, answers)) throw createUnconfirmedError()
    this.lastCommitted = decision
    return { votes: answers, last: decision }
  }

  private async requestVotes(ids: readonly string[], stamp: Ballot | undefined): Promise<Vote[]> {
    const { nodeId, calls } = this.options
    return collectFulfilled(ids, async (id) =>
      id === nodeId ? this.vote(stamp) : calls.call(id, POLL_CALL, { stamp }),
    )
  }

  private tallyVotes(answers: readonly Vote[]): PollResult {
    const { nodeId, nodes, replica } = this.options
    const latest = findLatestProposal(answers.map(({ accepted }) => accepted))
    const left = new Set([...nodes()].filter(({ status }) => status === 'left').map(({ id }) => id))
    this.knownMembers = latest?.members ?? this.knownMembers.filter((id) => !left.has(id))
    const members = this.knownMembers.length > 0 ? this.knownMembers : [nodeId]
    const mayBootstrap = replica.hasFinishedStartup && answers.every(({ isInDoubt }) => !isInDoubt)
    const hasEnoughVotes =
      (latest !== undefined || mayBootstrap) && isQuorum(latest ?? { members }, answers)
    return { votes: answers, latest, members, hasQuorum: hasEnoughVotes && this.hasLegacyQuorum() }
  }

  /**
   * Nodes before 0.4.0 do not vote. While any are present, their rule must hold too: gossip must
   * report a majority of nodes as reachable.
   */
  private hasLegacyQuorum(): boolean {
    const getPeers = this.getPeers()
    if (getPeers.every(supportsVoting)) return true
    const ids = [this.options.nodeId, ...getPeers.map(({ id }) => id)].sort()
    const unreachableIds = getPeers.flatMap(({ id, status }) => (status === 'reachable' ? [] : id))
    return isMajority(ids, unreachableIds)
  }

  private async accept(decision: Proposal, after: Ballot | undefined): Promise<Vote> {
    await this.voter.accept(decision, after)
    return this.vote(undefined)
  }

  /**
   * Builds this node's vote. Only a prepare response needs all records of the accepted proposal, so
   * other responses truncate them.
   */
  private async vote(stamp: Ballot | undefined): Promise<Vote> {
    const { voter, options } = this
    if (stamp !== undefined) await voter.promise(stamp)
    const { accepted } = voter.persistedState
    const running = options.replica.hasFinishedStartup ? 'serving' : 'starting'
    return {
      ...voter.persistedState,
      accepted: stamp
        ? accepted
        : accepted && { ...accepted, records: accepted.records.slice(0, 1) },
      nodeId: options.nodeId,
      phase: this.isStopping ? 'stopping' : running,
      hasDisk: voter.hasDisk,
      isInDoubt: this.isInDoubt(),
    }
  }
}

/**
 * Whether the voter set needs to change or a voter is missing the latest proposal. A proposal with
 * records must also be followed by an empty one, or a proposer that takes over months later would
 * apply those records again.
 */
export function needsReconcile(poll: PollResult): boolean {
  const { votes: answers, latest, members, hasQuorum } = poll
  if (!hasQuorum || isAlone(poll)) return false
  if (latest === undefined || latest.former !== undefined || latest.records.length > 0) return true
  const isLagging = ({ phase, accepted }: Vote) =>
    phase === 'serving' && compareBallots(accepted?.stamp, latest.stamp) !== 0
  return answers.some(isLagging) || !areEqual(computeNextMembers(members, answers), members)
}

/** Whether a node's release takes part in consensus. */
export function supportsVoting({ features }: ClusterNode): boolean {
  return features.has('votes')
}

function isAlone({ latest, members, votes: answers }: PollResult): boolean {
  const isOnlyOne = answers.filter(({ phase }) => phase !== 'starting').length === 1
  return latest === undefined && members.length === 1 && isOnlyOne
}

/** Explains in one sentence why the node has no quorum. */
export function describeNoQuorum({ members, votes: answers }: PollResult): string {
  const absent = findAbsentMembers(members, answers)
  if (absent.length === 0) return 'the node has not found all of its cluster'
  const count = `${members.length - absent.length} of the ${members.length} nodes that count`
  return `the node reaches ${count}, which is no majority (absent: ${absent.join(', ')})`
}

function createNoQuorumError(poll: PollResult): RecordError {
  const remedy = 'ask another node, or see "piko status members"'
  return new RecordError('minority', `${describeNoQuorum(poll)}; ${remedy}`)
}

function createUnconfirmedError(): RecordError {
  return new RecordError('not-confirmed', 'no majority of the nodes has confirmed this; try again')
}

function findLatestProposal(proposals: readonly (Proposal | undefined)[]): Proposal | undefined {
  return proposals.reduce((a, b) => (compareBallots(b?.stamp, a?.stamp) > 0 ? b : a), undefined)
}

function getNodeIds(answers: readonly Vote[]): string[] {
  return answers.map(({ nodeId }) => nodeId)
}

function areEqual(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && left.every((id, i) => id === right[i])
}

/** Runs a task for all items concurrently and returns the results of those that succeed. */
async function collectFulfilled<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const outcomes = await Promise.allSettled(items.map(run))
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))
}
