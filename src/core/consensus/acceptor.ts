import {
  type AcceptRequest,
  type AcceptorState,
  type Ballot,
  type Peer,
  type Proposal,
  compareBallots,
} from './messages.ts'

/** How many previous IDs an acceptor keeps, in addition to those in its accepted configuration. */
const PREVIOUS_IDS_MAX = 16

/**
 * The I/O that an acceptor asks for. The driver resumes the task once the effect has succeeded. If
 * the effect fails, the driver abandons the task and sends no vote.
 */
export type AcceptorEffect =
  /** Merge all of the peer's records into the replica. Fails if another process responds. */
  | { readonly type: 'pull'; readonly from: Peer }
  /** Make the replica's current records durable. */
  | { readonly type: 'flush' }
  /** Make `Acceptor.state`, or a later state, durable. */
  | { readonly type: 'persist' }

/** The handling of one request. Tasks may interleave at every `yield`. */
export type AcceptorTask<Result> = Generator<AcceptorEffect, Result, void>

export interface AcceptorHost {
  readonly nodeId: string
  readonly voterId: string
  /** Merges committed records into the replica, synchronously and in memory. */
  apply(records: readonly unknown[]): void
}

/** The CASPaxos acceptor (see README.md). Every node runs one, whether or not it is a voter. */
export class Acceptor {
  private readonly host: AcceptorHost
  private currentState: AcceptorState

  constructor(host: AcceptorHost) {
    this.host = host
    this.currentState = { ids: [host.nodeId, host.voterId] }
  }

  get state(): AcceptorState {
    return this.currentState
  }

  /**
   * Takes over the state that an earlier process persisted, and with it the right to vote under
   * that process's IDs. Call this before the first request.
   */
  restore({ ids, promised, accepted }: AcceptorState): void {
    const { nodeId, voterId } = this.host
    const { members = [], former = [] } = accepted ?? {}
    const neededIds = new Set([...ids.slice(-PREVIOUS_IDS_MAX), ...members, ...former])
    const previousIds = ids.filter((id) => id !== nodeId && neededIds.has(id))
    this.currentState = { ids: [...previousIds, nodeId, voterId], promised, accepted }
  }

  /** Phase 1b. Returns the state to vote with, or undefined if the ballot is too low. */
  *prepare(ballot: Ballot): AcceptorTask<AcceptorState | undefined> {
    return yield* this.advance(ballot, this.state.accepted)
  }

  /** Phase 2b. Returns the state to vote with, or undefined if the ballot is too low. */
  *accept({ decision, after, voterId }: AcceptRequest): AcceptorTask<AcceptorState | undefined> {
    // The proposal replaces the previous one, so all earlier commits must be on disk first.
    yield* this.catchUp({ nodeId: decision.stamp.nodeId, voterId }, after)
    yield { type: 'flush' }
    return yield* this.advance(decision.stamp, decision)
  }

  /** Brings the replica up to date with a proposer that has applied everything up to `ballot`. */
  *catchUp(proposer: Peer, ballot: Ballot | undefined): AcceptorTask<void> {
    if (proposer.voterId === this.host.voterId) return
    const { accepted } = this.state
    if (accepted !== undefined && compareBallots(accepted.stamp, ballot) === 0) {
      this.host.apply(accepted.records)
    } else yield { type: 'pull', from: proposer }
  }

  private *advance(
    ballot: Ballot,
    accepted: Proposal | undefined,
  ): AcceptorTask<AcceptorState | undefined> {
    if (compareBallots(ballot, this.state.promised) <= 0) return undefined
    const state = { ids: this.state.ids, promised: ballot, accepted }
    this.currentState = state
    yield { type: 'persist' }
    return state
  }
}
