import { setTimeout as wait } from 'node:timers/promises'
import { ConnectionAbortedError, toAbortCode } from '#core/resume/abort-reason.ts'
import { FrameType } from '#core/resume/frame.ts'
import type { ResumableStream, ResumeEvents } from '#core/resume/resumable-stream.ts'
import { exponentialDelayMs } from '#std/backoff.ts'
import { YamuxError } from '#core/yamux/errors.ts'
import type { Stream } from '#core/yamux/stream.ts'
import type {
  ListenerSearches,
  ResumeRefusal,
  Searcher,
  SearchStatus,
} from './listener-searches.ts'
import {
  type ConnectionRef,
  decodeTicket,
  type ResumeAttempt,
  type Ticket,
} from './path-request.ts'

export interface ResumerOptions {
  readonly searches: ListenerSearches
  /** Identifies the endpoint in `searches`. */
  readonly endpoint: string
  /** Opens a path that the agent has accepted. Never rejects. */
  readonly openPath: (
    attempt: ResumeAttempt,
    signal: AbortSignal,
  ) => Promise<Stream | ResumeRefusal>
  /** Caps the timeout in the agent's ticket. */
  readonly timeoutMsMax: number
  /** Called once per search, when the first attempt has failed. */
  readonly onWaiting?: (reason: string) => void
  readonly onResumed?: () => void
  /** Called if this end aborts the connection on a path that seems to work. */
  readonly onAbortSent?: (connection: ConnectionRef, resetCode: number) => void
  readonly onClosed?: (error: YamuxError | undefined) => void
}

/** A path that is lost sooner than this delays the next search, in case it keeps happening. */
const STABLE_PATH_MS = 1_000
const UNSTABLE_PATH_BACKOFF = { minMs: 50, maxMs: 1_000, factor: 1.5 }
const PATH_CLOSED: ResumeRefusal = { refused: 'unavailable', reason: 'the new path was closed' }

/**
 * Finds new paths for the client end of a connection. A path that is only unresponsive or draining
 * stays in use until a new one is open, so a refused resume does not end the connection.
 *
 * If this end aborts an interrupted connection, the search goes on, and the new path only delivers
 * the abort. Otherwise the agent would keep the service's connection until the timeout.
 */
export class Resumer implements ResumeEvents, Searcher {
  private readonly stream: ResumableStream
  private readonly options: ResumerOptions
  private ticket: Ticket | undefined
  private attemptCount = 0
  private unstablePathCount = 0
  private attachedAtMs = Number.NEGATIVE_INFINITY
  /** Until when to search although the connection is not interrupted: to migrate or to abort it. */
  private searchUntilMs = 0
  /** The reset code that ends the connection at the agent, once this end has closed. */
  private abortCode: number | undefined
  private hasReportedWaiting = false
  /** Cancels the search. Set while one is running. */
  private controller: AbortController | undefined

  constructor(stream: ResumableStream, options: ResumerOptions) {
    this.stream = stream
    this.options = options
  }

  // ResumeEvents.

  onControl(type: number, body: readonly number[]): boolean {
    if (type === FrameType.ticket && this.ticket === undefined) {
      this.ticket = decodeTicket(body)
      this.stream.timeoutMs = Math.min(this.ticket?.timeoutMs ?? 0, this.options.timeoutMsMax)
      return this.ticket !== undefined
    }
    if (type !== FrameType.migrate) return false
    this.searchUntilMs = performance.now() + this.stream.timeoutMs
    this.onInterrupted()
    return true
  }

  onInterrupted(): void {
    if (this.controller === undefined && this.ticket !== undefined) void this.search(this.ticket)
  }

  onClosed(error: YamuxError | undefined): void {
    const { isInterrupted, timeoutMs } = this.stream
    const isFromPeer = error instanceof ConnectionAbortedError && error.isFromPeer
    const isLocalAbort = error !== undefined && error.code !== 'not-resumed' && !isFromPeer
    this.abortCode = error && toAbortCode(error)
    if (isLocalAbort && isInterrupted && this.controller !== undefined)
      this.searchUntilMs = performance.now() + timeoutMs
    else {
      this.controller?.abort()
      if (isLocalAbort && this.ticket !== undefined)
        this.options.onAbortSent?.(this.ticket, toAbortCode(error))
    }
    this.options.onClosed?.(error)
  }

  // Searcher.

  get isSearching(): boolean {
    const { isComplete, isInterrupted } = this.stream
    return (isInterrupted && !isComplete) || performance.now() < this.searchUntilMs
  }

  async attempt(signal: AbortSignal): Promise<ResumeRefusal | undefined> {
    const { address, secret } = this.ticket as Ticket
    const attempt = ++this.attemptCount
    const result = await this.options.openPath({ address, secret, attempt }, signal)
    if (!('refused' in result)) return this.onPath(result)
    if (result.refused !== 'denied') return result
    const cause = new Error(result.reason)
    this.stream.setInterruptionCause(cause)
    if (this.stream.pathStream === undefined) this.giveUp(cause)
    return result
  }

  onProbeFailed({ cause, hasTimedOut, isGone }: SearchStatus): void {
    const { stream } = this
    if (stream.isComplete) {
      // Attempts that hang would keep a finished program from exiting.
      if (isGone || hasTimedOut) this.controller?.abort()
      return
    }
    stream.setInterruptionCause(cause)
    if (isGone && stream.isInterrupted) return this.giveUp(cause)
    if (!this.hasReportedWaiting) this.options.onWaiting?.(cause.message)
    this.hasReportedWaiting = true
  }

  private async search({ address }: Ticket): Promise<void> {
    const { searches, endpoint } = this.options
    const { signal } = (this.controller = new AbortController())
    const pathCount = this.stream.resumeCount
    this.hasReportedWaiting = false
    if (performance.now() - this.attachedAtMs > STABLE_PATH_MS) this.unstablePathCount = 0
    else {
      const delayMs = exponentialDelayMs(this.unstablePathCount++, UNSTABLE_PATH_BACKOFF)
      await wait(Math.random() * delayMs, undefined, { ref: false })
    }
    await searches.run({ endpoint, address }, this, signal)
    this.controller = undefined
    // The new path may have been lost before the search had finished.
    const { isComplete, pathStream, resumeCount } = this.stream
    if (!isComplete && pathStream === undefined && resumeCount > pathCount) this.onInterrupted()
  }

  private onPath(path: Stream): ResumeRefusal | undefined {
    if (path.isClosed) return PATH_CLOSED
    this.searchUntilMs = 0
    if (this.stream.isComplete) path.reset(undefined, this.abortCode)
    else {
      this.attachedAtMs = performance.now()
      this.stream.attachPath(path)
      this.options.onResumed?.()
    }
    return undefined
  }

  private giveUp(cause: Error): void {
    this.stream.fail(new YamuxError('not-resumed', undefined, { cause }))
  }
}
