import { batch, signal } from '@preact/signals'
import type { ApiClient, ApiFailure } from './api-client.ts'

/**
 * An API response that is polled while a component watches it and the tab is visible. After a
 * failure, the last value is kept along with the error.
 *
 *     first watcher ─▶ fetch ─▶ wait ─▶ fetch … ─▶ last watcher leaves
 */
export class LiveDocument<Document> {
  readonly document = signal<Document | undefined>(undefined)
  readonly failure = signal<ApiFailure | undefined>(undefined)
  /** When the last successful response arrived. */
  receivedAtMs = 0
  private readonly api: ApiClient
  private readonly path: string
  private watchers = 0
  private timer: number | undefined
  /**
   * Whether a fetch is in flight. `again` means that a refresh was requested meanwhile, so the
   * response may be stale and another fetch must follow.
   */
  private reading: 'no' | 'once' | 'again' = 'no'
  private everyMs = 0

  constructor(api: ApiClient, path: string) {
    this.api = api
    this.path = path
  }

  get isWatched(): boolean {
    return this.watchers > 0
  }

  /** Starts polling. Returns a function that stops watching. */
  watch(everyMs: number): () => void {
    this.everyMs = everyMs
    this.watchers += 1
    if (this.watchers === 1) {
      document.addEventListener('visibilitychange', this.wake)
      void this.refresh()
    }
    return () => {
      this.watchers -= 1
      if (this.watchers > 0) return
      document.removeEventListener('visibilitychange', this.wake)
      clearTimeout(this.timer)
    }
  }

  /** Refetches immediately, for example after an admin action. */
  async refresh(): Promise<void> {
    if (this.reading !== 'no') {
      this.reading = 'again'
      return
    }
    clearTimeout(this.timer)
    do {
      this.reading = 'once'
      await this.read()
    } while (this.isReadAgain())
    this.reading = 'no'
    if (this.isWatched && !document.hidden) {
      this.timer = window.setTimeout(this.wake, this.everyMs)
    }
  }

  private isReadAgain(): boolean {
    return this.reading === 'again'
  }

  private async read(): Promise<void> {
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

  private readonly wake = (): void => {
    if (!document.hidden) void this.refresh()
  }
}

const KEPT_MAX = 40

/** A cache of polled responses by API path, so a remounted component has data immediately. */
export class LiveDocuments {
  private readonly api: ApiClient
  private readonly byPath = new Map<string, LiveDocument<unknown>>()

  constructor(api: ApiClient) {
    this.api = api
  }

  get<Document>(path: string): LiveDocument<Document> {
    const known = this.byPath.get(path)
    const found = known ?? new LiveDocument<unknown>(this.api, path)
    if (known === undefined) {
      this.byPath.set(path, found)
      this.forgetOldest()
    }
    return found as LiveDocument<Document>
  }

  /** Refetches every watched document, for example after the token changes. */
  refresh(): void {
    for (const document of this.byPath.values()) if (document.isWatched) void document.refresh()
  }

  private forgetOldest(): void {
    for (const [path, document] of this.byPath) {
      if (this.byPath.size <= KEPT_MAX) return
      if (!document.isWatched) this.byPath.delete(path)
    }
  }
}
