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
/** How often a node polls while something is amiss. A calm cluster is not polled. */
const RETRY_MS = 2_000
/** How long a minority lasts before it is a problem: nodes that start together differ by less. */
const PROBLEM_AFTER_MS = 20_000
/** How long a stopping node tries to get off the list, and how often. */
const LEAVE_MS = 5_000
const LEAVE_TRIES = 3
const REVIEW_TIMEOUT_MS = 10_000

/** Asks a node to bring the members up to date (`Majority.review`). */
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
  /** Undefined without a `state_dir`. */
  readonly file: VoterFile | undefined
  /** See `Vote.isInDoubt`. */
  readonly isInDoubt: () => boolean
  readonly timers: Timers
  readonly logger: Logger
}

/**
 * Keeps the members in step with the cluster, and knows whether this node is in a minority. Every
 * node polls when it starts, when it stops, and when the reachable nodes change. If it finds that
 * the members should change, it asks the oldest node to do that, so that nodes do not compete.
 */
export class MemberWatch {
  readonly handlers = [handler(REVIEW, async () => this.options.majority.review())]
  private readonly options: MemberWatchOptions
  private cancelTimer: (() => void) | undefined
  private isChecking = false
  /** The voters at the last check, and its time. */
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

  /** Resolves when this node counts, or has found that it cannot yet. */
  async restore(): Promise<void> {
    this.cancelTimer = this.options.timers.every(TICK_MS, () => this.tick())
    await this.check()
  }

  /** Resolves when this node no longer counts, or has given up on that. */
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

  /** A node without a `state_dir` enrolls nobody anyway, and one of an older release may decide. */
  faults(): readonly Fault[] {
    const { majority, timers, file } = this.options
    const { polled } = majority
    const lastedMs = timers.nowMs() - (this.minoritySinceMs ?? Number.POSITIVE_INFINITY)
    if (polled?.hasMajority !== false || lastedMs < PROBLEM_AFTER_MS) return []
    if (file === undefined || majority.isStopping || !majority.others().every(votes)) return []
    const text = `${whyMinority(polled)}, so it enrolls, approves and clears no agent`
    const remedy =
      'bring back the absent nodes or the network to them; if they are gone for good, run ' +
      '"piko admin forget-members"'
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

  /** A poll that lacks answers is repeated too: the end of the grace period cuts open calls. */
  private async resign(): Promise<void> {
    for (let tries = 0; tries < LEAVE_TRIES; tries++) {
      const poll = await this.check()
      const lacksAnswers = poll.votes.length < this.options.majority.voters().length
      if (poll.hasMajority ? !needsReview(poll) : !lacksAnswers) return
    }
  }

  /** Polls, and has the members reviewed if they need it. Never rejects. */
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
