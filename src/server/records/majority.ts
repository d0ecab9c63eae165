import { type ClusterNode, reportedStatus } from '../../cluster/node.ts'
import { SerialQueue } from '../../std/serial-queue.ts'
import { shaped } from '../../std/shape.ts'
import { type Calls, defineCall, handler } from '../rpc/call.ts'
import { absentOf, isMajority, isQuorum, nextMembers } from './members.ts'
import { RecordError } from './record-set.ts'
import type { SharedRecord } from './record.ts'
import type { Replica } from './replica.ts'
import {
  type Decision,
  type Stamp,
  type Vote,
  Voter,
  compare,
  parseDecision,
  parseStamp,
} from './voter.ts'

/**
 * Longer than the default RPC timeout, because a voter may have to pull records before it accepts.
 */
const ACCEPT_TIMEOUT_MS = 5_000

/**
 * Asks a voter for its state. With a ballot (`stamp`) this is the Paxos prepare request: the voter
 * first promises to reject lower ballots.
 */
const POLL = defineCall<{ readonly stamp?: Stamp | undefined }, Vote>({
  name: 'majority.poll',
  parse: (body) => {
    const sent = shaped({ stamp: 'object?' })(body)
    return sent && { stamp: parseStamp(sent.stamp) }
  },
  needsSecret: true,
  merge: 'primary',
})

/** The Paxos accept request: asks a voter to accept a proposal (see `Voter.accept`). */
const ACCEPT = defineCall<
  { readonly decision: Decision; readonly after?: Stamp | undefined },
  Vote
>({
  name: 'majority.accept',
  parse: (body) => {
    const sent = shaped({ decision: 'object', after: 'object?' })(body)
    const decision = parseDecision(sent?.decision)
    return decision && { decision, after: parseStamp(sent?.after) }
  },
  needsSecret: true,
  merge: 'primary',
})

export interface MajorityOptions {
  readonly nodeId: string
  readonly calls: Calls
  readonly nodes: () => Iterable<ClusterNode>
  readonly isShared: boolean
  readonly nowMs: () => number
  readonly replica: Pick<Replica, 'parse' | 'merge' | 'isSettled'>
  readonly sharing: { pull(nodeId: string): Promise<unknown> }
}

/** The result of polling the voters. */
export interface Poll {
  readonly votes: readonly Vote[]
  /** The accepted proposal with the highest ballot, or undefined if no voter has accepted any. */
  readonly latest: Decision | undefined
  readonly members: readonly string[]
  readonly hasMajority: boolean
}

/** The voters taking part in a round, and the last proposal known to be committed. */
interface Round {
  readonly votes: readonly Vote[]
  readonly last: Decision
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
export class Majority {
  readonly voter: Voter
  readonly handlers = [
    handler(POLL, async ({ stamp }) => this.vote(stamp)),
    handler(ACCEPT, async ({ decision, after }) => this.accept(decision, after)),
  ]
  /** The most recent poll result, or undefined before the first poll. */
  polled: Poll | undefined
  isStopping = false
  /** See `Vote.isInDoubt`. */
  isInDoubt = (): boolean => false
  private readonly options: MajorityOptions
  private readonly rounds = new SerialQueue()
  /** The last proposal that this process committed, as long as it knows of no later one. */
  private own: Decision | undefined
  /** The highest term that this process has used. */
  private term = 0
  /**
   * The voter set as last observed. Until a first proposal is committed, all of them must respond.
   */
  private heard: readonly string[] = []
  private isJoining = true
  /**
   * The nodes that did not respond to their last poll. The next proposal does not wait for them.
   */
  private readonly silent = new Set<string>()

  constructor(options: MajorityOptions) {
    this.options = options
    this.voter = new Voter(options)
  }

  /**
   * The ballot of this node's last commit. The node has the records of that and all earlier
   * commits.
   */
  get stamp(): Stamp | undefined {
    return this.own?.stamp
  }

  /** The voting members, as far as this node knows. */
  get members(): readonly string[] {
    const latest = latestOf([this.voter.saved.accepted, this.polled?.latest])
    return latest?.members ?? (this.heard.length > 0 ? this.heard : [this.options.nodeId])
  }

  /** Returns the peers known to gossip, except those that have left. */
  others(): ClusterNode[] {
    const { nodeId, nodes, isShared } = this.options
    const isOther = (node: ClusterNode) => node.id !== nodeId && reportedStatus(node) !== 'left'
    return isShared ? [...nodes()].filter(isOther) : []
  }

  /** Returns the IDs of the reachable nodes that support voting, starting with the local node. */
  voters(): string[] {
    const able = this.others().filter((node) => node.status === 'reachable' && votes(node))
    return [this.options.nodeId, ...able.map(({ id }) => id)]
  }

  /** Asks the voters for their state without changing it. Never rejects. */
  async poll(ids = this.voters()): Promise<Poll> {
    if (this.isJoining && this.options.replica.isSettled) this.noteNeighbours()
    const answers = await this.ask(ids, undefined)
    const reachable = this.voters()
    for (const id of this.silent) if (!reachable.includes(id)) this.silent.delete(id)
    for (const id of ids) this.silent.add(id)
    for (const { nodeId } of answers) this.silent.delete(nodeId)
    this.polled = this.pollOf(answers)
    return this.polled
  }

  /**
   * Calls `draft` once this node has the records of all earlier commits, and resolves with the
   * drafted versions once they are committed and applied locally. Rejects with a RecordError:
   * `minority` means that nothing was committed, and `not-confirmed` that the outcome is unknown.
   */
  async decide(draft: () => readonly SharedRecord[]): Promise<readonly SharedRecord[]> {
    return this.rounds.run(async () => {
      const round = await this.open(await this.pollQuickly())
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
  async review(): Promise<void> {
    await this.rounds.run(async () => {
      const poll = await this.poll()
      if (needsReview(poll)) await this.change(poll, (members) => members)
    })
  }

  /** Makes the responding nodes the only members, even if they are not a quorum. */
  async forgetAbsent(): Promise<readonly string[]> {
    return this.rounds.run(async () => {
      const poll = await this.poll()
      const absent = absentOf(poll.members, poll.votes)
      if (!poll.hasMajority) await this.takeOver(poll, nextMembers([], poll.votes))
      else await this.change(poll, (members) => members.filter((id) => !absent.includes(id)))
      await this.poll()
      return absent
    })
  }

  /**
   * Records the peers seen during startup, so that this node never bootstraps a voter set without
   * them.
   */
  private noteNeighbours(): void {
    const others = this.others().flatMap((node) => (votes(node) ? node.id : []))
    this.heard = [...new Set([...this.heard, this.options.nodeId, ...others])]
    this.isJoining = this.isInDoubt()
  }

  private async pollQuickly(): Promise<Poll> {
    const poll = await this.poll(this.voters().filter((id) => !this.silent.has(id)))
    return poll.hasMajority || this.silent.size === 0 ? poll : this.poll()
  }

  /**
   * Starts a round, running the prepare phase if needed. Returns undefined on a node that has
   * always been alone.
   */
  private async open(poll: Poll): Promise<Round | undefined> {
    if (!poll.hasMajority) throw minority(poll)
    if (isAlone(poll)) return undefined
    const { own } = this
    const isOwn = own && poll.votes.every(({ promised }) => compare(promised, own.stamp) <= 0)
    return isOwn === true ? { votes: poll.votes, last: own } : this.takeOver(poll)
  }

  /**
   * Runs Paxos phase 1. It fences off the previous proposer and completes its last proposal, which
   * may or may not have reached a quorum. If `forcedMembers` is given, it becomes the new voter
   * set.
   */
  private async takeOver({ votes: asked }: Poll, forced?: readonly string[]): Promise<Round> {
    const { nodeId, nowMs, sharing } = this.options
    this.own = undefined
    // Terms start from the wall clock only to make it likely that a rebuilt cluster outranks a node
    // of the old one. Safety does not depend on it.
    const terms = asked.map(({ promised }) => promised?.term ?? 0)
    this.term = Math.max(Math.floor(nowMs()) - 1, this.term, ...terms) + 1
    const stamp = { term: this.term, nodeId, count: 0 }
    const promised = await this.ask(idsOf(asked), stamp)
    const poll = this.pollOf(
      await fulfilled(promised, async (vote) => {
        if (vote.nodeId !== nodeId) await sharing.pull(vote.nodeId)
        return vote
      }),
    )
    if (forced === undefined && !poll.hasMajority) throw notConfirmed()
    const { members, votes: answers, latest } = poll
    const { former, records = [] } = latest ?? {}
    const content = forced === undefined ? { members, former } : { members: forced }
    const before = { votes: answers, last: { stamp, members, records: [] } }
    const round = await this.propose(before, { ...content, records })
    void this.voter.enforce(records)
    if (round.last.former === undefined) return round
    return this.propose(round, { members, records: [] })
  }

  /**
   * Changes the voter set by joint consensus, in two proposals. The first needs a quorum of both
   * the old and the new set.
   */
  private async change(poll: Poll, edit: (members: readonly string[]) => readonly string[]) {
    const opened = await this.open(poll)
    if (opened === undefined) return
    const former = opened.last.members
    // Add a node only after it has accepted a proposal. A node that cannot accept would block the
    // next one.
    const round = await this.propose(opened, { members: former, records: [] })
    const able = idsOf(round.votes)
    const isCounted = (vote: Vote) => able.includes(vote.nodeId) || vote.phase === 'stopping'
    const members = edit(nextMembers(former, poll.votes.filter(isCounted)))
    if (areSame(members, former)) return
    const joint = await this.propose(round, { members, former, records: [] })
    await this.propose(joint, { members, records: [] })
  }

  /** Runs Paxos phase 2. Resolves once a quorum has accepted the proposal that follows `last`. */
  private async propose({ votes: asked, last }: Round, content: Omit<Decision, 'stamp'>) {
    const { nodeId, calls } = this.options
    const decision = { ...content, stamp: { ...last.stamp, count: last.stamp.count + 1 } }
    const after = last.stamp
    this.own = undefined
    const answers = await fulfilled(idsOf(asked), async (id) =>
      id === nodeId
        ? this.accept(decision, after)
        : calls.call(id, ACCEPT, { decision, after }, ACCEPT_TIMEOUT_MS),
    )
    if (!isQuorum(decision, answers)) throw notConfirmed()
    this.own = decision
    return { votes: answers, last: decision }
  }

  private async ask(ids: readonly string[], stamp: Stamp | undefined): Promise<Vote[]> {
    const { nodeId, calls } = this.options
    return fulfilled(ids, async (id) =>
      id === nodeId ? this.vote(stamp) : calls.call(id, POLL, { stamp }),
    )
  }

  private pollOf(answers: readonly Vote[]): Poll {
    const { nodeId, nodes, replica } = this.options
    const latest = latestOf(answers.map(({ accepted }) => accepted))
    const left = new Set([...nodes()].filter(({ status }) => status === 'left').map(({ id }) => id))
    this.heard = latest?.members ?? this.heard.filter((id) => !left.has(id))
    const members = this.heard.length > 0 ? this.heard : [nodeId]
    const mayBegin = replica.isSettled && answers.every(({ isInDoubt }) => !isInDoubt)
    const isEnough = (latest !== undefined || mayBegin) && isQuorum(latest ?? { members }, answers)
    return { votes: answers, latest, members, hasMajority: isEnough && this.agreesWithOlder() }
  }

  /**
   * Nodes before 0.4.0 do not vote. While any are present, their rule must hold too: gossip must
   * report a majority of nodes as reachable.
   */
  private agreesWithOlder(): boolean {
    const others = this.others()
    if (others.every(votes)) return true
    const ids = [this.options.nodeId, ...others.map(({ id }) => id)].sort()
    const lost = others.flatMap(({ id, status }) => (status === 'reachable' ? [] : id))
    return isMajority(ids, lost)
  }

  private async accept(decision: Decision, after: Stamp | undefined): Promise<Vote> {
    await this.voter.accept(decision, after)
    return this.vote(undefined)
  }

  /**
   * Builds this node's vote. Only a prepare response needs all records of the accepted proposal, so
   * other responses truncate them.
   */
  private async vote(stamp: Stamp | undefined): Promise<Vote> {
    const { voter, options } = this
    if (stamp !== undefined) await voter.promise(stamp)
    const { accepted } = voter.saved
    const running = options.replica.isSettled ? 'serving' : 'starting'
    return {
      ...voter.saved,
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
export function needsReview(poll: Poll): boolean {
  const { votes: answers, latest, members, hasMajority } = poll
  if (!hasMajority || isAlone(poll)) return false
  if (latest === undefined || latest.former !== undefined || latest.records.length > 0) return true
  const lags = ({ phase, accepted }: Vote) =>
    phase === 'serving' && compare(accepted?.stamp, latest.stamp) !== 0
  return answers.some(lags) || !areSame(nextMembers(members, answers), members)
}

/** Whether a node's release takes part in consensus. */
export function votes({ features }: ClusterNode): boolean {
  return features.has('votes')
}

function isAlone({ latest, members, votes: answers }: Poll): boolean {
  const isOnlyOne = answers.filter(({ phase }) => phase !== 'starting').length === 1
  return latest === undefined && members.length === 1 && isOnlyOne
}

/** Explains in one sentence why the node has no quorum. */
export function whyMinority({ members, votes: answers }: Poll): string {
  const absent = absentOf(members, answers)
  if (absent.length === 0) return 'the node has not found all of its cluster'
  const count = `${members.length - absent.length} of the ${members.length} nodes that count`
  return `the node reaches ${count}, which is no majority (absent: ${absent.join(', ')})`
}

function minority(poll: Poll): RecordError {
  const remedy = 'ask another node, or see "piko status members"'
  return new RecordError('minority', `${whyMinority(poll)}; ${remedy}`)
}

function notConfirmed(): RecordError {
  return new RecordError('not-confirmed', 'no majority of the nodes has confirmed this; try again')
}

function latestOf(decisions: readonly (Decision | undefined)[]): Decision | undefined {
  return decisions.reduce((a, b) => (compare(b?.stamp, a?.stamp) > 0 ? b : a), undefined)
}

function idsOf(answers: readonly Vote[]): string[] {
  return answers.map(({ nodeId }) => nodeId)
}

function areSame(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((id, i) => id === other[i])
}

/** Runs a task for all items concurrently and returns the results of those that succeed. */
async function fulfilled<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const outcomes = await Promise.allSettled(items.map(run))
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))
}
