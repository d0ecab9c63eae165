import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { ListenerSearches, Searcher } from '#io/mux/resume/listener-searches.ts'
import type { ConnectionRef } from '#io/mux/resume/path-request.ts'
import type { Router } from './router.ts'

export interface AbortRetriesOptions {
  readonly router: Pick<Router, 'findPath'>
  readonly searches: ListenerSearches
  /** How long an agent keeps a detached connection. */
  readonly timeoutMs: number
}

/** An abort that was sent towards an agent. */
export interface SentAbort extends ConnectionRef {
  /** The endpoint whose tunnels lead to the agent. */
  readonly endpoint: RouteKey
  readonly binding: string
  readonly clientIp: string
  readonly resetCode: number
}

/** A tunnel that was dead when an abort was sent is noticed well within this time. */
const WATCH_MS = 30_000
const WATCHED_ABORTS_MAX = 10_000
/** Higher than any attempt of a client. An agent accepts only increasing numbers. */
const FIRST_ATTEMPT = 10 ** 15

/**
 * Repeats aborts that may have been lost. A reset is not acknowledged, and a tunnel can be dead for
 * seconds before anyone notices. So if an endpoint's tunnels change soon after an abort, the node
 * resumes the connection in order to reset it again.
 */
export class AbortRetries {
  private readonly options: AbortRetriesOptions
  /** The recent aborts of each endpoint, with the timers that forget them. */
  private readonly watched = new Map<RouteKey, Map<SentAbort, NodeJS.Timeout>>()
  /** The aborts that are watched or being repeated. */
  private count = 0

  constructor(options: AbortRetriesOptions) {
    this.options = options
  }

  add(abort: SentAbort): void {
    if (this.count >= WATCHED_ABORTS_MAX) return
    const aborts = this.watched.get(abort.endpoint) ?? new Map<SentAbort, NodeJS.Timeout>()
    const forget = (): void => {
      this.count -= 1
      aborts.delete(abort)
      if (aborts.size === 0) this.watched.delete(abort.endpoint)
    }
    this.count += 1
    this.watched.set(abort.endpoint, aborts.set(abort, setTimeout(forget, WATCH_MS).unref()))
  }

  onTunnelsChanged(endpoint: RouteKey): void {
    for (const [abort, timer] of this.watched.get(endpoint) ?? []) {
      clearTimeout(timer)
      void this.repeat(abort)
    }
    this.watched.delete(endpoint)
  }

  private async repeat(abort: SentAbort): Promise<void> {
    const { router, searches, timeoutMs } = this.options
    const { endpoint, address, secret, binding, clientIp, resetCode } = abort
    let attempt = FIRST_ATTEMPT
    const controller = new AbortController()
    const timer = setTimeout(() => controller.abort(), timeoutMs).unref()
    const searcher: Searcher = {
      isSearching: true,
      attempt: async (signal) => {
        const request = { address, secret, binding, attempt: attempt++ }
        const result = await router.findPath(endpoint, { request, clientIp, signal })
        if ('refused' in result) return result
        result.stream.reset(undefined, resetCode)
        return undefined
      },
      onProbeFailed: ({ isGone }) => (isGone ? controller.abort() : undefined),
    }
    await searches.run(abort, searcher, controller.signal)
    clearTimeout(timer)
    this.count -= 1
  }
}
