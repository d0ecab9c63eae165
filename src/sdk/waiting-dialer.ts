import type { IncomingHttpHeaders } from 'node:http'
import { GroupBackoff } from '#io/mux/resume/group-backoff.ts'
import { errorCode } from '#std/errors.ts'
import { PikoError } from './connect/piko-error.ts'
import { dialStream, type DialStreamOptions } from './dial-stream.ts'

/** How a dial fails while the node is down, or when it exits during the handshake. */
const OUTAGE_ERRORS: ReadonlySet<unknown> = new Set(['ECONNREFUSED', 'ECONNRESET', 'EPIPE'])
/** How a load balancer responds while it has no node. */
const OUTAGE_STATUSES: ReadonlySet<unknown> = new Set([502, 503])
/** After a restart, a node may not know the endpoint until its agent has reconnected. */
const AGENT_RECONNECT_MS = 10_000

/**
 * Dials for a client that does not retry, and waits out a node's restart for up to the
 * connect timeout. The client has sent nothing before a dial succeeds, so retries are safe.
 */
export class WaitingDialer {
  private readonly onWaiting: (error: unknown) => void
  private readonly backoff = new GroupBackoff()
  /** The latest error, while the node is down. New dials then wait for their turn too. */
  private outageError: unknown
  private lastOutageAtMs = Number.NEGATIVE_INFINITY

  /** `onWaiting` is called once for each outage. */
  constructor(onWaiting: (error: unknown) => void) {
    this.onWaiting = onWaiting
  }

  /** Like `dialStream`. */
  async dial(options: DialStreamOptions, signal: AbortSignal): ReturnType<typeof dialStream> {
    const waiting = new AbortController()
    const stopWaiting = (): void => waiting.abort()
    const timer = setTimeout(stopWaiting, options.connectTimeoutMs)
    signal.addEventListener('abort', stopWaiting)
    try {
      return await this.retry(options, signal, waiting.signal)
    } finally {
      clearTimeout(timer)
      signal.removeEventListener('abort', stopWaiting)
    }
  }

  private async retry(
    options: DialStreamOptions,
    signal: AbortSignal,
    waitSignal: AbortSignal,
  ): ReturnType<typeof dialStream> {
    let lastError = this.outageError
    for (let isRetry = false; ; isRetry = true) {
      const mustWait = lastError !== undefined
      if (mustWait && (await this.backoff.waitForTurn(waitSignal, isRetry)) === 'cancelled')
        throw lastError
      let headers: IncomingHttpHeaders = {}
      try {
        const stream = await dialStream(options, signal, (received) => (headers = received))
        this.outageError = undefined
        this.backoff.onSuccess()
        return stream
      } catch (error) {
        if (signal.aborted || !this.shouldRetry(error, headers)) throw error
        lastError = error
      }
    }
  }

  private shouldRetry(error: unknown, headers: IncomingHttpHeaders): boolean {
    const nowMs = performance.now()
    if (isOutage(error, headers)) {
      if (this.outageError === undefined) this.onWaiting(error)
      this.outageError = error
      this.lastOutageAtMs = nowMs
      return true
    }
    this.outageError = undefined
    if (errorCode(error) === 'no-upstream' && nowMs - this.lastOutageAtMs < AGENT_RECONNECT_MS)
      return true
    // The node has answered, so the other dials should get their answers too.
    this.backoff.onSuccess()
    return false
  }
}

function isOutage(error: unknown, headers: IncomingHttpHeaders): boolean {
  if (!(error instanceof PikoError)) return false
  // Nodes, including the Go Piko's, send their errors as JSON.
  if (OUTAGE_STATUSES.has(error.status)) return headers['content-type']?.includes('json') !== true
  return error.code === 'unreachable' && OUTAGE_ERRORS.has(errorCode(error.cause))
}
