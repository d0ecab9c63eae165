import type { Logger } from '../../../log/logger.ts'
import type { Timers } from '../../../net/loop/timers.ts'
import { describeError } from '../../../std/errors.ts'
import { type Calls, defineCall, handler, noBody } from '../../rpc/call.ts'
import type { NodeOrder } from '../../rpc/node-order.ts'
import type { Fault } from '../../problems/problem-list.ts'
import {
  type Majority,
  type Poll,
  needsReview,
  votes,
  whyMinority,
} from '../../records/majority.ts'
import type { VoterFile } from '../../records/voter.ts'

const TICK_MS = 250
/**
 * The poll interval while the voter set is unhealthy or changing. A stable cluster is not polled.
 */
const RETRY_MS = 2_000
/**
 * How long quorum must be lost before a problem is raised. This exceeds the startup spread of nodes
 * that are started together.
 */
const PROBLEM_AFTER_MS = 20_000
/** The timeout and the number of attempts for a stopping node to leave the voter set. */
const LEAVE_MS = 5_000
const LEAVE_TRIES = 3
const REVIEW_TIMEOUT_MS = 10_000

/** Asks a node to reconcile the voter set (see `Consensus.reconcile`). */
const REVIEW = defineCall<null, void>({
  name: 'majority.review',
  parse: noBody,
  needsSecret: true,
  merge: 'primary',
})

interface MemberWatchOptions {
  readonly nodeId: string
  readonly majority: Majority
  readonly calls: Calls
  readonly order: NodeOrder
  /** Undefined if there is no `state_dir`. */
  readonly file: VoterFile | undefined
  /** See `Vote.isInDoubt`. */
  readonly isInDoubt: () => boolean
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * Keeps the voter set in sync with cluster membership and tracks whether this node has a quorum.
 * Every node polls when it starts, when it stops and when the set of reachable nodes changes. If
 * the voter set needs to change, the node asks the oldest node to change it, which avoids competing
 * proposals.
 */
export class MemberWatch {
  readonly handlers = [handler(REVIEW, async () => this.options.majority.review())]
  private readonly options: MemberWatchOptions
  private cancelTimer: (() => void) | undefined
  private isChecking = false
  /** The reachable voters at the last check, and when it ran. */
  private checked = { voters: '', atMs: 0 }
  private minoritySinceMs: number | undefined

  constructor(options: MemberWatchOptions) {
    this.options = options
    options.majority.isInDoubt = options.isInDoubt
  }

  get isRunning(): boolean {
    return this.cancelTimer !== undefined && !this.options.majority.isStopping
  }

  async load(): Promise<void> {
    const { majority, file } = this.options
    if (file !== undefined) await majority.voter.load(file)
  }

  /**
   * Starts monitoring. Resolves once this node is a voter, or has found that it cannot become one
   * yet.
   */
  async restore(): Promise<void> {
    this.cancelTimer = this.options.timers.every(TICK_MS, () => this.tick())
    await this.check()
  }

  /** Leaves the voter set. Resolves once this node has been removed or has given up. */
  async leave(): Promise<void> {
    const { majority, timers } = this.options
    majority.isStopping = true
    if (this.cancelTimer === undefined) return
    this.cancelTimer()
    await Promise.race([this.resign(), timers.wait(LEAVE_MS)])
  }

  close(): void {
    this.cancelTimer?.()
  }

  /**
   * Reports lost quorum, except on a node without a `state_dir` (which cannot enroll agents anyway)
   * or while an older release might be the coordinator.
   */
  faults(): readonly Fault[] {
    const { majority, timers, file } = this.options
    const { polled } = majority
    const lastedMs = timers.nowMs() - (this.minoritySinceMs ?? Number.POSITIVE_INFINITY)
    if (polled?.hasMajority !== false || lastedMs < PROBLEM_AFTER_MS) return []
    if (file === undefined || majority.isStopping || !majority.others().every(votes)) return []
    const text = `${whyMinority(polled)}, so it cannot enroll, approve or clear agents`
    const remedy =
      'restore the absent nodes or the network path to them; if they are permanently gone, ' +
        'run "piko admin forget-members"'
    return [{ code: 'minority', text, remedy }]
  }

  private tick(): void {
    const { majority, timers } = this.options
    const { polled } = majority
    if (polled?.hasMajority === false) this.minoritySinceMs ??= timers.nowMs()
    else this.minoritySinceMs = undefined
    const voters = majority.voters()
    const isCalm =
      polled?.hasMajority === true &&
      polled.votes.length === voters.length &&
      !needsReview(polled) &&
      (majority.voter.saved.accepted?.records.length ?? 0) === 0
    const isDue = !isCalm && timers.nowMs() - this.checked.atMs >= RETRY_MS
    if (!this.isChecking && (isDue || voters.join() !== this.checked.voters)) void this.check()
  }

  /**
   * Also retries a poll with missing responses, because the end of the shutdown grace period aborts
   * in-flight RPCs.
   */
  private async resign(): Promise<void> {
    for (let tries = 0; tries < LEAVE_TRIES; tries++) {
      const poll = await this.check()
      const lacksAnswers = poll.votes.length < this.options.majority.voters().length
      if (poll.hasMajority ? !needsReview(poll) : !lacksAnswers) return
    }
  }

  /** Polls the voters and has the voter set reconciled if needed. Never rejects. */
  private async check(): Promise<Poll> {
    const { nodeId, majority, calls, order, timers, logger } = this.options
    const voters = majority.voters().join()
    this.isChecking = true
    let poll = await majority.poll()
    const serving = poll.votes.flatMap((vote) => (vote.phase === 'serving' ? vote.nodeId : []))
    const leader = [order.firstWith('votes'), ...serving.sort()].find((id) => serving.includes(id))
    if (leader !== undefined && needsReview(poll)) {
      const review =
        leader === nodeId ? majority.review() : calls.call(leader, REVIEW, null, REVIEW_TIMEOUT_MS)
      await review.catch((error: unknown) => {
        logger.debug('members not reviewed', { 'node-id': leader, reason: describeError(error) })
      })
      poll = await majority.poll()
    }
    this.isChecking = false
    this.checked = { voters, atMs: timers.nowMs() }
    return poll
  }
}
