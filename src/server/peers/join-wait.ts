import type { Logger } from '../../log/logger.ts'
import { formatDuration } from '../../std/duration.ts'
import { CodedError } from '../../std/errors.ts'
import type { Timers } from '../../net/loop/timers.ts'
import type { Readiness, StartVerdict } from './readiness.ts'
import type { ClusterConfig } from './settings.ts'

/** When a node that waits logs that for the first time, and how often afterwards. */
const FIRST_NOTE_MS = 1_000
const NOTE_INTERVAL_MS = 10_000
/** How often the node checks whether its id has become free. */
const ID_CHECK_MS = 200

/** None of the nodes to join answered, or another node has the id of this one. */
export class JoinError extends CodedError<'join'> {
  override readonly name = 'JoinError'
}

export interface JoinWaitOptions {
  readonly readiness: Readiness
  readonly config: Pick<ClusterConfig, 'joinTimeoutMs' | 'abortIfJoinFails'>
  /** The text of an error while another living node has the id of this one. */
  readonly idTaken: () => string | undefined
  readonly timers: Timers
  readonly logger: Logger
}

/** Why a node begins. */
export type Beginning = Exclude<StartVerdict['kind'], 'wait' | 'fail'>

/** Holds a starting node back until Readiness lets it begin, and logs what it waits for. */
export class JoinWait {
  /** Rejects with a JoinError. */
  readonly over: Promise<Beginning>
  private readonly options: JoinWaitOptions
  private nextNoteMs: number
  private cancelTimer: (() => void) | undefined
  private isOver = false
  private resolve = (_beginning: Beginning): void => {}
  private reject = (_error: JoinError): void => {}

  constructor(options: JoinWaitOptions) {
    this.options = options
    this.nextNoteMs = options.timers.nowMs() + FIRST_NOTE_MS
    this.over = new Promise((resolve, reject) => {
      this.resolve = resolve
      this.reject = reject
    })
    this.check()
  }

  /** Decides by the facts of now. */
  check(): void {
    if (this.isOver) return
    this.cancelTimer?.()
    const { readiness, idTaken, timers } = this.options
    const nowMs = timers.nowMs()
    const taken = idTaken()
    if (taken !== undefined) return this.waitForId(taken, nowMs)
    const verdict = readiness.decide(nowMs)
    if (verdict.kind === 'wait') return this.waitUntil(verdict.untilMs, nowMs)
    this.cancel()
    if (verdict.kind === 'fail') return this.reject(this.failure())
    this.logBeginning(verdict.kind, nowMs)
    this.resolve(verdict.kind)
  }

  /** The node is stopped while it waits: `over` stays pending. */
  cancel(): void {
    this.isOver = true
    this.cancelTimer?.()
  }

  private waitUntil(untilMs: number, nowMs: number): void {
    const { readiness, logger } = this.options
    if (nowMs >= this.nextNoteMs) {
      logger.info('waiting for the nodes to join', {
        ...this.about(nowMs),
        'gives-up-in': formatDuration(Math.round(readiness.deadlineMs - nowMs)),
      })
      this.nextNoteMs = nowMs + NOTE_INTERVAL_MS
    }
    // Timers fire up to a millisecond early.
    this.checkAfter(Math.min(untilMs, this.nextNoteMs) - nowMs + 1)
  }

  private checkAfter(delayMs: number): void {
    this.cancelTimer = this.options.timers.after(delayMs, () => this.check())
  }

  /** Logs nothing: the gossip core reports the other node as often as it hears from it. */
  private waitForId(taken: string, nowMs: number): void {
    const { readiness, config } = this.options
    if (nowMs >= readiness.deadlineMs && config.abortIfJoinFails) {
      this.cancel()
      this.reject(new JoinError('join', taken))
    } else this.checkAfter(ID_CHECK_MS)
  }

  private logBeginning(beginning: Beginning, nowMs: number): void {
    const { readiness, logger } = this.options
    const about = this.about(nowMs)
    if (beginning === 'uninformed') {
      logger.warn(
        'starting without the state of the cluster; revoked tokens may be admitted',
        about,
      )
    } else if (readiness.isAlone) logger.info('no other node to join yet; still looking', about)
    else if (!readiness.hasMet) logger.warn('failed to join the cluster; retrying', about)
  }

  private about(nowMs: number): Record<string, string> {
    const { readiness } = this.options
    return { tried: readiness.tried(), waited: readiness.waited(nowMs) }
  }

  private failure(): JoinError {
    const { readiness, config } = this.options
    const within = formatDuration(config.joinTimeoutMs)
    return new JoinError(
      'join',
      `cluster: none of the nodes to join answered within ${within}: ` +
        `${readiness.tried()}; check the addresses and the secret, or set ` +
        'cluster.abort_if_join_fails to false',
    )
  }
}
