import { batch, signal } from '@preact/signals'
import type { ApiClient, ApiFailure } from './api-client.ts'

/**
 * An API response that is polled while at least one component subscribes to it and the tab is
 * visible. After a failure, the last value is kept along with the error.
 *
 *     first subscriber ─▶ fetch ─▶ wait ─▶ fetch … ─▶ last subscriber unsubscribes
 */
export class LiveDocument<Document> {
  readonly document = signal<Document | undefined>(undefined)
  readonly failure = signal<ApiFailure | undefined>(undefined)
  /** When the last successful response arrived. */
  receivedAtMs = 0
  private readonly api: ApiClient
  private readonly path: string
  private watcherCount = 0
  private timer: number | undefined
  /**
   * The fetch state: `no` if idle, `once` if a fetch is in flight, and `again` if a refresh was
   * requested during that fetch and another fetch must follow.
   */
  private fetchState: 'no' | 'once' | 'again' = 'no'
  private intervalMs = 0

  constructor(api: ApiClient, path: string) {
    this.api = api
    this.path = path
  }

  get isWatched(): boolean {
    return this.watcherCount > 0
  }

  /** Subscribes to the response and starts polling. Returns a function that unsubscribes. */
  watch(intervalMs: number): () => void {
    this.intervalMs = intervalMs
    this.watcherCount += 1
    if (this.watcherCount === 1) {
      document.addEventListener('visibilitychange', this.refreshIfVisible)
      void this.refresh()
    }
    return () => {
      this.watcherCount -= 1
      if (this.watcherCount > 0) return
      document.removeEventListener('visibilitychange', this.refreshIfVisible)
      clearTimeout(this.timer)
    }
  }

  /** Refetches immediately, for example after an admin action. */
  async refresh(): Promise<void> {
    if (this.fetchState !== 'no') {
      this.fetchState = 'again'
      return
    }
    clearTimeout(this.timer)
    do {
      this.fetchState = 'once'
      await this.fetchOnce()
    } while (this.needsRefetch())
    this.fetchState = 'no'
    if (this.isWatched && !document.hidden) {
      this.timer = window.setTimeout(this.refreshIfVisible, this.intervalMs)
    }
  }

  private needsRefetch(): boolean {
    return this.fetchState === 'again'
  }

  private async fetchOnce(): Promise<void> {
    try {
      const value = await this.api.call<Document>('GET', this.path)
      this.receivedAtMs = Date.now()
      batch(() => {
        this.document.value = value
        this.failure.value = undefined
      })
    } catch (error) {
      this.failure.value = error as ApiFailure
    }
  }

  private readonly refreshIfVisible = (): void => {
    if (!document.hidden) void this.refresh()
  }
}

const CACHE_ENTRIES_MAX = 40

/** Caches polled responses by API path, so that a remounted component has data immediately. */
export class LiveDocuments {
  private readonly api: ApiClient
  /** A signal, so that `clear` renders each component again that has called `get`. */
  private readonly documentsByPath = signal(new Map<string, LiveDocument<unknown>>())

  constructor(api: ApiClient) {
    this.api = api
  }

  get<Document>(path: string): LiveDocument<Document> {
    const cachedEntry = this.documentsByPath.value.get(path)
    const entry = cachedEntry ?? new LiveDocument<unknown>(this.api, path)
    if (cachedEntry === undefined) {
      this.documentsByPath.value.set(path, entry)
      this.evictOldest()
    }
    return entry as LiveDocument<Document>
  }

  /** Refetches every response that is being polled, for example after an admin action. */
  refresh(): void {
    for (const document of this.documentsByPath.value.values())
      if (document.isWatched) void document.refresh()
  }

  /** Forgets all responses, including those that are still on their way. */
  clear(): void {
    this.documentsByPath.value = new Map()
  }

  private evictOldest(): void {
    for (const [path, document] of this.documentsByPath.value) {
      if (this.documentsByPath.value.size <= CACHE_ENTRIES_MAX) return
      if (!document.isWatched) this.documentsByPath.value.delete(path)
    }
  }
}
