import { exponentialDelayMs } from '#std/backoff.ts'
import { GroupBackoff } from './group-backoff.ts'

/**
 * Why an attempt found no path:
 *
 * - denied: the caller has no access, or the agent does not know the connection
 * - replaced: the endpoint has listeners, but not the one with the connection
 * - unavailable: any other failure
 */
export interface ResumeRefusal {
  readonly refused: 'denied' | 'replaced' | 'unavailable'
  readonly reason: string
  /** Set if the endpoint has no upstream, and `wake` will be called when it gets one. */
  readonly isOffline?: boolean
}

/** What the attempts of all connections have found out about their listener. */
export interface SearchStatus {
  /** Why the latest attempt failed. */
  readonly cause: Error
  readonly hasTimedOut: boolean
  /** Whether others have served the endpoint for so long that the listener will not return. */
  readonly isGone: boolean
}

/** A connection that needs to reach its listener. */
export interface Searcher {
  readonly isSearching: boolean
  /** Makes one attempt. Resolves with undefined if it succeeds, and never rejects. */
  attempt(signal: AbortSignal): Promise<ResumeRefusal | undefined>
  /** Called when a probe has failed, whichever connection made it. */
  onProbeFailed(status: SearchStatus): void
}

interface Search {
  readonly backoff: GroupBackoff
  readonly searchers: Set<Searcher>
  replacedSinceMs?: number | undefined
  timeoutCount: number
}

/** An attempt that began just before an address change hangs. A slow link needs more time. */
const ATTEMPT_TIMEOUT = { minMs: 3_000, maxMs: 10_000, factor: 1.5 }
/** How often to probe an offline endpoint, in case a wake-up was missed. */
const OFFLINE_PROBE_INTERVAL_MS = 10_000
/**
 * How long to look for the listener while others serve the endpoint. An agent that is still
 * running reconnects sooner (RECONNECT_BACKOFF), so it has probably crashed or lost its network.
 */
const REPLACED_TIMEOUT_MS = 12_000
const REPLACED_REASON = 'the agent that held the connection is gone'
const TIMEOUT_REASON = 'the node or agent does not respond'

/** Searches for listeners. All connections that wait for a listener share one search. */
export class ListenerSearches {
  /** The running searches, by endpoint and listener address. */
  private readonly searches = new Map<string, Map<string, Search>>()

  /**
   * Lets `searcher` make attempts until one succeeds or is denied, it stops searching, or `signal`
   * is aborted.
   */
  async run(
    { endpoint, address }: { readonly endpoint: string; readonly address: string },
    searcher: Searcher,
    signal: AbortSignal,
  ): Promise<void> {
    const byAddress = this.searches.get(endpoint) ?? new Map<string, Search>()
    const search = byAddress.get(address) ?? createSearch()
    this.searches.set(endpoint, byAddress.set(address, search))
    search.searchers.add(searcher)
    await takeTurns(search, searcher, signal)
    search.searchers.delete(searcher)
    if (search.searchers.size === 0) byAddress.delete(address)
    if (byAddress.size === 0) this.searches.delete(endpoint)
  }

  /** Makes an endpoint's searches probe now, because it has a new upstream. */
  wake(endpoint: string): void {
    for (const { backoff } of this.searches.get(endpoint)?.values() ?? []) backoff.restart(0)
  }
}

function createSearch(): Search {
  return { backoff: new GroupBackoff(), searchers: new Set(), timeoutCount: 0 }
}

async function takeTurns(search: Search, searcher: Searcher, signal: AbortSignal): Promise<void> {
  const { backoff } = search
  for (let isRetry = false; searcher.isSearching; isRetry = true) {
    const turn = await backoff.waitForTurn(signal, isRetry)
    if (turn === 'cancelled') return
    if (!searcher.isSearching) return turn === 'probe' ? backoff.passProbe() : undefined
    const { refusal, hasTimedOut } = await attemptInTime(search, searcher, signal)
    // A denial concerns only this connection, and the others should get their answers too.
    if (refusal === undefined || refusal.refused === 'denied') {
      search.replacedSinceMs = undefined
      return backoff.onSuccess()
    }
    if (signal.aborted) return
    if (refusal.isOffline === true) backoff.restart(OFFLINE_PROBE_INTERVAL_MS)
    if (turn === 'probe') reportFailure(search, refusal, hasTimedOut)
  }
}

async function attemptInTime(
  search: Search,
  searcher: Searcher,
  signal: AbortSignal,
): Promise<{ readonly refusal: ResumeRefusal | undefined; readonly hasTimedOut: boolean }> {
  const controller = new AbortController()
  const abort = (): void => controller.abort()
  const timer = setTimeout(abort, exponentialDelayMs(search.timeoutCount, ATTEMPT_TIMEOUT))
  signal.addEventListener('abort', abort)
  const refusal = await searcher.attempt(controller.signal)
  signal.removeEventListener('abort', abort)
  clearTimeout(timer)
  const hasTimedOut = controller.signal.aborted && !signal.aborted
  if (hasTimedOut) search.timeoutCount += 1
  return { refusal, hasTimedOut }
}

function reportFailure(search: Search, refusal: ResumeRefusal, hasTimedOut: boolean): void {
  const nowMs = performance.now()
  const isReplaced = refusal.refused === 'replaced'
  search.replacedSinceMs = isReplaced ? (search.replacedSinceMs ?? nowMs) : undefined
  const status = {
    cause: new Error(isReplaced ? REPLACED_REASON : hasTimedOut ? TIMEOUT_REASON : refusal.reason),
    hasTimedOut,
    isGone: nowMs - (search.replacedSinceMs ?? nowMs) >= REPLACED_TIMEOUT_MS,
  }
  for (const searcher of search.searchers) searcher.onProbeFailed(status)
}
