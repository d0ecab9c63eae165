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

/** Longer than for other calls, because a node may have to fetch records before it accepts. */
const ACCEPT_TIMEOUT_MS = 5_000

/** Asks a node for its vote. With a stamp, it first promises to take part in no lower one. */
const POLL = defineCall<{ readonly stamp?: Stamp | undefined }, Vote>({
  name: 'majority.poll',
  parse: (body) => {
    const sent = shaped({ stamp: 'object?' })(body)
    return sent && { stamp: parseStamp(sent.stamp) }
  },
  needsSecret: true,
  merge: 'primary',
})

/** Asks a node to accept a decision (`Voter.accept`). */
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

/** What a node has found out by asking the others. */
export interface Poll {
  readonly votes: readonly Vote[]
  /** The decision with the highest stamp; undefined if none of the nodes has any. */
  readonly latest: Decision | undefined
  readonly members: readonly string[]
  readonly hasMajority: boolean
}

/** The nodes that take part in a decision, and the last decision, which is known to hold. */
interface Round {
  readonly votes: readonly Vote[]
  readonly last: Decision
}

/**
 * Makes decisions that must be made once, with the consent of a majority of the members. It is
 * Paxos for a single value, the last decision. There is no log: the records are the state, and a
 * node that has missed a decision pulls them.
 *
 *     poll ─▶ a majority? ─▶ promise ─▶ pull ─▶ repeat the last decision ─▶ accept ─▶ write
 *                            └───── only if another node has decided since ─────┘
 *
 * What is guaranteed: decisions have one order, and each is drafted from the records of all before
 * it. Its records take effect only when a majority has it on disk, so none is taken back. This
 * holds under any partition, crash and clock, because only answers count, never gossip or time. A
 * decision that fails after `accept` began may still be completed by the next one. The members
 * change by decisions too, so a minority cannot change them.
 *
 * It does not hold where the nodes cannot know better: while nodes before 0.4.0 decide, after
 * `forgetAbsent` on one side of a partition, after a `state_dir` was set back to an older copy or
 * most of them were lost, and for a node with an empty one that finds no sign of its cluster.
 *
 * A node that has never had a peer needs none of this, and stores nothing.
 */
export class Majority {
  readonly voter: Voter
  readonly handlers = [
    handler(POLL, async ({ stamp }) => this.vote(stamp)),
    handler(ACCEPT, async ({ decision, after }) => this.accept(decision, after)),
  ]
  /** The newest poll; undefined before the first. */
  polled: Poll | undefined
  isStopping = false
  /** See `Vote.isInDoubt`. */
  isInDoubt = (): boolean => false
  private readonly options: MajorityOptions
  private readonly rounds = new SerialQueue()
  /** The last decision of this process, as long as it knows of no later one. */
  private own: Decision | undefined
  /** The highest term that this process has taken. */
  private term = 0
  /** The members as far as this node has heard. Without a decision, all of them have to answer. */
  private heard: readonly string[] = []
  private isJoining = true
  /** The nodes that did not answer their last poll. A decision does not wait for them again. */
  private readonly silent = new Set<string>()

  constructor(options: MajorityOptions) {
    this.options = options
    this.voter = new Voter(options)
  }

  /** The last decision of this node: it has the records of that one and of all before it. */
  get stamp(): Stamp | undefined {
    return this.own?.stamp
  }

  /** The nodes that count, as far as this one knows. */
  get members(): readonly string[] {
    const latest = latestOf([this.voter.saved.accepted, this.polled?.latest])
    return latest?.members ?? (this.heard.length > 0 ? this.heard : [this.options.nodeId])
  }

  /** The other nodes that gossip knows, except those that have left. */
  others(): ClusterNode[] {
    const { nodeId, nodes, isShared } = this.options
    const isOther = (node: ClusterNode) => node.id !== nodeId && reportedStatus(node) !== 'left'
    return isShared ? [...nodes()].filter(isOther) : []
  }

  /** The ids of the reachable nodes that vote, this one first. */
  voters(): string[] {
    const able = this.others().filter((node) => node.status === 'reachable' && votes(node))
    return [this.options.nodeId, ...able.map(({ id }) => id)]
  }

  /** Asks the nodes where they stand, and changes nothing there. Never rejects. */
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
   * Calls `draft` when this node has the records of all earlier decisions, and resolves with its
   * versions once they are decided and in force here. Rejects with a RecordError: after `minority`
   * nothing was decided, and after `not-confirmed` the outcome is open.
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

  /** Brings the nodes up to date, and the members (`nextMembers`). Rejects like `decide`. */
  async review(): Promise<void> {
    await this.rounds.run(async () => {
      const poll = await this.poll()
      if (needsReview(poll)) await this.change(poll, (members) => members)
    })
  }

  /** Makes the nodes that answer the only members, even if they are a minority. */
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

  /** Notes the nodes among which this one has started, so that it never begins without them. */
  private noteNeighbours(): void {
    const others = this.others().flatMap((node) => (votes(node) ? node.id : []))
    this.heard = [...new Set([...this.heard, this.options.nodeId, ...others])]
    this.isJoining = this.isInDoubt()
  }

  private async pollQuickly(): Promise<Poll> {
    const poll = await this.poll(this.voters().filter((id) => !this.silent.has(id)))
    return poll.hasMajority || this.silent.size === 0 ? poll : this.poll()
  }

  /** Undefined on a node that is alone and has always been. */
  private async open(poll: Poll): Promise<Round | undefined> {
    if (!poll.hasMajority) throw minority(poll)
    if (isAlone(poll)) return undefined
    const { own } = this
    const isOwn = own && poll.votes.every(({ promised }) => compare(promised, own.stamp) <= 0)
    return isOwn === true ? { votes: poll.votes, last: own } : this.takeOver(poll)
  }

  /**
   * Shuts out the node that decided before, and completes its last decision, which may or may not
   * have reached a majority. With `forced`, those are the members from now on.
   */
  private async takeOver({ votes: asked }: Poll, forced?: readonly string[]): Promise<Round> {
    const { nodeId, nowMs, sharing } = this.options
    this.own = undefined
    // The time only makes it likely that a cluster which began anew outranks a node of the old one.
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

  /** Changes the members in two decisions. The first needs the majorities of both lists. */
  private async change(poll: Poll, edit: (members: readonly string[]) => readonly string[]) {
    const opened = await this.open(poll)
    if (opened === undefined) return
    const former = opened.last.members
    // A node is added only after it has accepted a decision: one that cannot would block the next.
    const round = await this.propose(opened, { members: former, records: [] })
    const able = idsOf(round.votes)
    const isCounted = (vote: Vote) => able.includes(vote.nodeId) || vote.phase === 'stopping'
    const members = edit(nextMembers(former, poll.votes.filter(isCounted)))
    if (areSame(members, former)) return
    const joint = await this.propose(round, { members, former, records: [] })
    await this.propose(joint, { members, records: [] })
  }

  /** Resolves when a majority has accepted the decision that follows `last`. */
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

  /** Among nodes before 0.4.0, which do not vote, their rule holds too: gossip lists a majority. */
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

  /** Only a node that takes over needs the records of the last decision. */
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
 * Whether the members should change, or a node lacks the last decision. A decision with records is
 * followed by an empty one, or a node that takes over months later would write them again.
 */
export function needsReview(poll: Poll): boolean {
  const { votes: answers, latest, members, hasMajority } = poll
  if (!hasMajority || isAlone(poll)) return false
  if (latest === undefined || latest.former !== undefined || latest.records.length > 0) return true
  const lags = ({ phase, accepted }: Vote) =>
    phase === 'serving' && compare(accepted?.stamp, latest.stamp) !== 0
  return answers.some(lags) || !areSame(nextMembers(members, answers), members)
}

/** Whether the release of a node takes part in decisions. */
export function votes({ features }: ClusterNode): boolean {
  return features.has('votes')
}

function isAlone({ latest, members, votes: answers }: Poll): boolean {
  const isOnlyOne = answers.filter(({ phase }) => phase !== 'starting').length === 1
  return latest === undefined && members.length === 1 && isOnlyOne
}

/** Says in a sentence why a node has no majority. */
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

/** Runs a task for all items at once, and returns the results of those that succeed. */
async function fulfilled<Item, Result>(
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const outcomes = await Promise.allSettled(items.map(run))
  return outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))
}
