import {
  type AcceptRequest,
  type AcceptorState,
  type Ballot,
  type Vote,
  parseBallot,
  parseProposal,
  toNodeId,
} from '#core/consensus/messages.ts'
import { type PollResult, isQuorumOfLatest, needsReconcile } from '#core/consensus/poll.ts'
import {
  type Outcome,
  Proposer,
  type ProposerHost,
  type ProposerTask,
  type Request,
} from '#core/consensus/proposer.ts'
import { findAbsentMembers } from '#core/consensus/quorum.ts'
import { SerialQueue } from '#std/serial-queue.ts'
import { shapeValidator } from '#std/shape.ts'
import { type Calls, createCallHandler, defineCall } from '../../../cluster/rpc/call.ts'
import { RecordError } from '../store/record-set.ts'
import type { SharedRecord } from '../store/record.ts'
import type { Replica } from '../store/replica.ts'
import { collectVotes } from './collect-votes.ts'
import {
  describeVoters,
  formatNoQuorumError,
  hasWritableQuorum,
  listVoters,
} from './quorum-health.ts'
import { Voter, type VoterOptions } from './voter.ts'
import { VotingPeers, type VotingPeersOptions } from './voting-peers.ts'

/** The deadline for each kind of request. A pull may have to transfer all records. */
const TIMEOUTS_MS = { poll: 2_000, prepare: 5_000, accept: 5_000, pull: 30_000 } as const

/** Reads an acceptor's state. With a ballot (`stamp`), it is the prepare request. */
const POLL_CALL = defineCall<{ readonly stamp?: Ballot | undefined }, Vote>({
  name: 'majority.poll',
  parse: (body) => {
    const fields = shapeValidator({ stamp: 'object?' })(body)
    const stamp = parseBallot(fields?.stamp)
    return fields && (fields.stamp === undefined ? {} : stamp && { stamp })
  },
  needsSecret: true,
  merge: 'primary',
})

const ACCEPT_CALL = defineCall<AcceptRequest, Vote>({
  name: 'majority.accept',
  parse: (body) => {
    const fields = shapeValidator({ decision: 'object', after: 'object?', voterId: 'text' })(body)
    const decision = parseProposal(fields?.decision)
    return (
      fields && decision && { decision, after: parseBallot(fields.after), voterId: fields.voterId }
    )
  },
  needsSecret: true,
  merge: 'primary',
})

export interface ConsensusOptions extends VoterOptions, VotingPeersOptions {
  readonly voterId: string
  readonly calls: Calls
  readonly nowMs: () => number
  readonly replica: Pick<Replica, 'parse' | 'merge' | 'saver' | 'hasFinishedStartup'>
}

/**
 * Drives the sans-I/O proposer over RPCs, one operation at a time, and answers other proposers.
 * src/core/consensus/README.md describes the protocol and its guarantees.
 */
export class Consensus {
  readonly voter: Voter
  readonly peers: VotingPeers
  readonly handlers = [
    createCallHandler(POLL_CALL, async ({ stamp }) =>
      this.buildVote(stamp ? await this.voter.prepare(stamp) : abridge(this.voter.state)),
    ),
    createCallHandler(ACCEPT_CALL, async (request) =>
      this.buildVote(abridge(await this.voter.accept(request))),
    ),
  ]
  /** The result of the last call to `poll`. */
  lastPoll: PollResult | undefined
  isStopping = false
  private readonly options: ConsensusOptions
  private readonly proposer: Proposer
  private readonly operations = new SerialQueue()
  private lastOutcome: Outcome = 'committed'

  constructor(options: ConsensusOptions) {
    const { nodeId, voterId, nowMs, replica } = options
    const host: ProposerHost = {
      nodeId,
      voterId,
      nowMs,
      getBootstrapIds: () => this.peers.bootstrapIds,
      apply: (records) => {
        const parsed = records.flatMap((record) => replica.parse(record) ?? [])
        if (parsed.length > 0) void replica.merge(parsed, false)
      },
    }
    this.options = options
    this.peers = new VotingPeers(options)
    this.voter = new Voter(host, options)
    this.proposer = new Proposer(host, this.voter)
  }

  get committedBallot(): Ballot | undefined {
    return this.proposer.committedBallot
  }

  /** The node IDs of the voters, as far as this node knows. */
  get members(): readonly string[] {
    return this.proposer.members.map(toNodeId)
  }

  /** The node IDs of the voters that did not respond to the last poll. */
  get absentMembers(): readonly string[] {
    const votes = this.lastPoll?.votes ?? [this.buildVote(this.voter.state)]
    return findAbsentMembers(this.proposer.members, votes).map(toNodeId)
  }

  /** Reads the state of every reachable node. Never rejects. */
  async poll(): Promise<PollResult> {
    this.voter.retryPersist()
    this.lastPoll = await this.pollUntil(() => false)
    return this.lastPoll
  }

  /** Whether `reconcile` has work to do. A coordinator whose last operation failed tries again. */
  needsReconcile(poll: PollResult): boolean {
    const mustRetry =
      this.lastOutcome === 'unknown' && this.peers.proposerId === this.options.nodeId
    return (
      needsReconcile(poll) || (poll.hasQuorum && mustRetry) || this.peers.isVoterSetObsolete(poll)
    )
  }

  /**
   * Commits the record versions that `draft` returns (see `Proposer.commit`), and resolves with
   * them. Rejects with a RecordError: after `minority` nothing was committed, and after
   * `not-confirmed` the outcome is unknown.
   */
  async commit(draft: () => readonly SharedRecord[]): Promise<readonly SharedRecord[]> {
    return this.operations.run(async () => {
      let records: readonly SharedRecord[] = []
      const change = () => (records = draft())
      const poll = await this.pollUntil(isQuorumOfLatest)
      await this.run(poll, this.proposer.commit(poll, change))
      return records
    })
  }

  /** Brings lagging nodes up to date and updates the voter set. Rejects like `commit`. */
  async reconcile(): Promise<void> {
    await this.operations.run(async () => {
      const poll = await this.poll()
      if (this.peers.isVoterSetObsolete(poll))
        await this.run(poll, this.proposer.forceNewCluster(poll))
      else if (this.needsReconcile(poll)) await this.run(poll, this.proposer.reconcile(poll))
    })
  }

  /** Removes the absent voters and returns their node IDs. Without a quorum, this is forced. */
  async removeAbsentMembers(): Promise<readonly string[]> {
    return this.operations.run(async () => {
      const { proposer } = this
      const poll = await this.poll()
      if (poll.hasQuorum && !hasWritableQuorum(poll)) {
        const remedy = 'repair those disks, or stop those nodes and wait until they have exited'
        throw new RecordError('minority', `${describeVoters(poll)}; ${remedy}`)
      }
      const absentIds = findAbsentMembers(listVoters(poll), poll.votes)
      await this.run(
        poll,
        poll.hasQuorum ? proposer.reconcile(poll, absentIds) : proposer.forceNewCluster(poll),
      )
      await this.poll()
      return absentIds.map(toNodeId)
    })
  }

  private async pollUntil(isEnough: (votes: readonly Vote[]) => boolean): Promise<PollResult> {
    const { peers } = this
    const { calls, replica, timers } = this.options
    if (replica.hasFinishedStartup) peers.refresh()
    const requests = peers.reachableIds.map(async (id) => calls.call(id, POLL_CALL, {}))
    return this.proposer.tally(await collectVotes(requests, isEnough, timers, TIMEOUTS_MS.poll))
  }

  private async run(poll: PollResult, task: ProposerTask<Outcome>): Promise<void> {
    const { timers } = this.options
    let step = task.next()
    while (step.done !== true) {
      const { request, to, isEnough } = step.value
      const requests = to.map(async (peer) => this.send(peer, request))
      step = task.next(await collectVotes(requests, isEnough, timers, TIMEOUTS_MS[request.type]))
    }
    this.lastOutcome = step.value
    if (step.value === 'no-quorum') throw new RecordError('minority', formatNoQuorumError(poll))
    if (step.value === 'unknown') {
      const text = 'no majority of the nodes has confirmed this; try again'
      throw new RecordError('not-confirmed', text)
    }
  }

  private async send(peer: Vote, request: Request): Promise<Vote> {
    const { calls, replicator, voterId } = this.options
    if (request.type === 'prepare')
      return calls.call(peer.nodeId, POLL_CALL, { stamp: request.ballot }, TIMEOUTS_MS.prepare)
    if (request.type === 'accept')
      return calls.call(peer.nodeId, ACCEPT_CALL, request.body, TIMEOUTS_MS.accept)
    if (peer.voterId !== voterId) await replicator.pull(peer.nodeId, peer.voterId)
    return peer
  }

  private buildVote(state: AcceptorState): Vote {
    const { nodeId, voterId, replica } = this.options
    const runningPhase = replica.hasFinishedStartup ? 'serving' : 'starting'
    return {
      ...state,
      nodeId,
      voterId,
      phase: this.isStopping ? 'stopping' : runningPhase,
      hasDisk: this.voter.hasDisk,
      isInDoubt: this.peers.mayHaveUnknownNodes(),
      diskError: this.voter.diskError,
      commitError: this.describeCommitError(),
    }
  }

  private describeCommitError(): string | undefined {
    const { lastPoll, lastOutcome } = this
    const { nodeId, coordinator } = this.options
    if (coordinator() !== nodeId) return `it considers ${coordinator()} the coordinator`
    if (lastPoll !== undefined && !hasWritableQuorum(lastPoll)) return describeVoters(lastPoll)
    return lastOutcome === 'unknown' ? 'no quorum accepted its last proposal in time' : undefined
  }
}

/** Keeps one record of the accepted proposal, to show that it has any. Only phase 1 needs all. */
function abridge({ accepted, ...state }: AcceptorState): AcceptorState {
  return { ...state, accepted: accepted && { ...accepted, records: accepted.records.slice(0, 1) } }
}
