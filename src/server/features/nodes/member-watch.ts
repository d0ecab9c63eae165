import type { Logger } from '#io/log/logger.ts'
import type { Timers } from '#io/net/loop/timers.ts'
import { describeError } from '#std/errors.ts'
import { type Calls, defineCall, createCallHandler, parseNoBody } from '../../cluster/rpc/call.ts'
import type { NodeOrder } from '../../cluster/rpc/node-order.ts'
import type { ProblemDetails } from '../../base/problems/problem-list.ts'
import type { PollResult } from '#core/consensus/poll.ts'
import type { Consensus } from '../../state/records/consensus/consensus.ts'
import {
  hasWritableQuorum,
  describeVoters,
  isQuorumAtRisk,
} from '../../state/records/consensus/quorum-health.ts'
import { createDiskProblem } from '../../state/records/disk/record-saver.ts'
import type { VoterFile } from '../../state/records/consensus/voter.ts'

const TICK_MS = 250
/** The poll intervals: in a healthy cluster, and while the voter set is unhealthy or changing. */
const POLL_INTERVAL_MS = 5_000
const RETRY_MS = 2_000
/** How long a problem must last before it is reported, which allows for nodes that are starting. */
const PROBLEM_GRACE_MS = 15_000
/** The timeout and the number of attempts for a stopping node to leave the voter set. */
const LEAVE_TIMEOUT_MS = 5_000
const LEAVE_ATTEMPTS = 3
const RECONCILE_TIMEOUT_MS = 10_000

const QUORUM_LOSS_EFFECT =
  'enrolling or changing agents and creating TCP ports or network services fails'

/** Asks a node to reconcile the voter set (see `Consensus.reconcile`). */
const RECONCILE_CALL = defineCall<null, void>({
  name: 'majority.review',
  parse: parseNoBody,
  needsSecret: true,
  merge: 'primary',
})

interface MemberWatchOptions {
  readonly nodeId: string
  readonly consensus: Consensus
  readonly calls: Calls
  readonly nodeOrder: NodeOrder
  /** The file that persists the voter state. Undefined if there is no `state_dir`. */
  readonly file: VoterFile | undefined
  /** Whether the cluster may contain nodes that this node has not discovered. */
  readonly mayHaveUnknownNodes: () => boolean
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * Keeps the voter set in sync with cluster membership and tracks whether this node has a quorum.
 * Every node polls the voters periodically, when it stops and when the set of reachable nodes
 * changes. If the voter set needs to change, the node asks the coordinator (the oldest node) to
 * make the change, which avoids competing proposals.
 */
export class MemberWatch {
  readonly handlers = [
    createCallHandler(RECONCILE_CALL, async () => this.options.consensus.reconcile()),
  ]
  private readonly options: MemberWatchOptions
  private cancelTimer: (() => void) | undefined
  private isChecking = false
  /** The reachable voters at the last quorum check, and the time of that check. */
  private lastCheck = { voters: '', atMs: 0 }
  private evaluatedPoll: PollResult | undefined
  private isStable = false
  /** The problem that the last poll showed, and when its grace period ends. */
  private problem: ProblemDetails | undefined
  private problemDueAtMs: number | undefined

  constructor(options: MemberWatchOptions) {
    this.options = options
    options.consensus.peers.mayHaveUnknownNodes = options.mayHaveUnknownNodes
  }

  get isRunning(): boolean {
    return this.cancelTimer !== undefined && !this.options.consensus.isStopping
  }

  async load(): Promise<void> {
    const { consensus, file } = this.options
    if (file !== undefined) await consensus.voter.load(file)
  }

  /**
   * Starts monitoring the voter set. Resolves after the first attempt to join it, whether or not
   * that attempt succeeded.
   */
  async restore(): Promise<void> {
    this.cancelTimer = this.options.timers.every(TICK_MS, () => this.tick())
    await this.checkVoters()
  }

  /**
   * Removes this node from the voter set. Resolves on success, after the last retry, or on timeout.
   */
  async leave(): Promise<void> {
    const { consensus, timers } = this.options
    consensus.isStopping = true
    if (this.cancelTimer === undefined) return
    this.cancelTimer()
    await Promise.race([this.leaveVoterSet(), timers.wait(LEAVE_TIMEOUT_MS)])
  }

  close(): void {
    this.cancelTimer?.()
  }

  getProblems(): readonly ProblemDetails[] {
    const { consensus, timers } = this.options
    const { persistError } = consensus.voter
    const problems =
      persistError === undefined ? [] : [createDiskProblem('members.json', persistError)]
    const { problem, problemDueAtMs = Number.POSITIVE_INFINITY } = this
    const isDue = problem !== undefined && timers.nowMs() >= problemDueAtMs
    return isDue && !consensus.isStopping ? [...problems, problem] : problems
  }

  /** Updates the problem and the poll interval from a new poll. */
  private evaluate(poll: PollResult): void {
    const { consensus, timers } = this.options
    const { proposerId, reachableIds } = consensus.peers
    this.evaluatedPoll = poll
    this.problem = proposerId === undefined ? undefined : findQuorumProblem(poll, proposerId)
    if (this.problem === undefined) this.problemDueAtMs = undefined
    // Failed disks get no grace period, because detecting a hung disk has already taken as long.
    else if (poll.hasQuorum && !hasWritableQuorum(poll)) this.problemDueAtMs = timers.nowMs()
    else this.problemDueAtMs ??= timers.nowMs() + PROBLEM_GRACE_MS
    this.isStable =
      poll.hasQuorum &&
      this.problem === undefined &&
      poll.votes.length === reachableIds.length &&
      !consensus.needsReconcile(poll)
  }

  private tick(): void {
    const { consensus, timers } = this.options
    const { lastPoll } = consensus
    if (lastPoll !== undefined && lastPoll !== this.evaluatedPoll) this.evaluate(lastPoll)
    const voters = consensus.peers.reachableIds
    const intervalMs = this.isStable ? POLL_INTERVAL_MS : RETRY_MS
    const isPollDue = timers.nowMs() - this.lastCheck.atMs >= intervalMs
    if (!this.isChecking && (isPollDue || voters.join() !== this.lastCheck.voters))
      void this.checkVoters()
  }

  /**
   * Polls until this node is out of the voter set. A poll with missing responses is retried,
   * because in-flight RPCs are aborted when the shutdown grace period ends.
   */
  private async leaveVoterSet(): Promise<void> {
    const { consensus } = this.options
    for (let attempt = 0; attempt < LEAVE_ATTEMPTS; attempt++) {
      const poll = await this.checkVoters()
      const hasMissingVotes = poll.votes.length < consensus.peers.reachableIds.length
      if (poll.hasQuorum ? !consensus.needsReconcile(poll) : !hasMissingVotes) return
    }
  }

  /**
   * Polls the voters and, if the voter set is out of date, asks the coordinator to reconcile it.
   * Never rejects.
   */
  private async checkVoters(): Promise<PollResult> {
    const { nodeId, consensus, calls, nodeOrder, timers, logger } = this.options
    const voters = consensus.peers.reachableIds.join()
    this.isChecking = true
    let poll = await consensus.poll()
    const servingIds = poll.votes.flatMap((vote) => (vote.phase === 'serving' ? vote.nodeId : []))
    const leaderId = [nodeOrder.coordinatorId, ...servingIds.sort()].find((id) =>
      servingIds.includes(id),
    )
    if (leaderId !== undefined && consensus.needsReconcile(poll)) {
      const reconciliation =
        leaderId === nodeId
          ? consensus.reconcile()
          : calls.call(leaderId, RECONCILE_CALL, null, RECONCILE_TIMEOUT_MS)
      await reconciliation.catch((error: unknown) => {
        logger.debug('failed to reconcile the voter set', {
          'node-id': leaderId,
          reason: describeError(error),
        })
      })
      poll = await consensus.poll()
    }
    this.isChecking = false
    this.lastCheck = { voters, atMs: timers.nowMs() }
    return poll
  }
}

/** Returns what a poll shows to be wrong with the writes that go through `coordinatorId`. */
function findQuorumProblem(poll: PollResult, coordinatorId: string): ProblemDetails | undefined {
  if (!hasWritableQuorum(poll)) {
    const text = `no quorum, so ${QUORUM_LOSS_EFFECT}: ${describeVoters(poll)}`
    return { code: 'minority', text, remedy: describeRemedy(poll) }
  }
  const vote = poll.votes.find(({ nodeId }) => nodeId === coordinatorId)
  const reason = vote === undefined ? 'it does not respond' : vote.commitError
  if (reason !== undefined) {
    return {
      code: 'minority',
      text: `the coordinator ${coordinatorId} cannot commit, so ${QUORUM_LOSS_EFFECT}: ${reason}`,
      remedy:
        "check the nodes' disks and the TCP connections between their gossip ports with " +
        `"piko server doctor", or restart ${coordinatorId} so that another node takes over`,
    }
  }
  if (!isQuorumAtRisk(poll)) return undefined
  const text = `one more failure would lose the quorum: ${describeVoters(poll)}`
  return { code: 'quorum-at-risk', text, remedy: describeRemedy(poll) }
}

function describeRemedy({ hasQuorum, votes }: PollResult): string {
  const forget = 'run "piko cluster forget-members"'
  if (!hasQuorum) {
    return (
      'restart the missing nodes with their state_dir, or restore network connectivity; if they ' +
      `or their state are permanently gone, ${forget}`
    )
  }
  if (votes.some(({ diskError }) => diskError !== undefined)) {
    return `repair the failed disks; if that is impossible, stop those nodes and ${forget}`
  }
  return `restart or replace the missing node; to shrink the cluster instead, ${forget}`
}
