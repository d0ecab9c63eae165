import { batch, signal } from '@preact/signals'
import type {
  RequestDocument,
  RequestsDocument,
} from '../../src/server/features/inspector/request-operations.ts'
import type { ApiClient, ApiFailure } from '../api/api-client.ts'
import { EventFeed } from '../api/event-feed.ts'

/** How many requests the page keeps. Older ones are dropped. */
const REQUESTS_MAX = 500

/** A request with a stable key for rendering. */
export interface LoggedRequest extends RequestDocument {
  readonly key: number
}

/** A live log of completed requests across the cluster, newest first. */
export class RequestLog {
  readonly requests = signal<readonly LoggedRequest[]>([])
  /**
   * How many matching requests the server has dropped from the feed, because of its rate limit,
   * since the feed started.
   */
  readonly skippedCount = signal(0)
  readonly missingNodes = signal<RequestsDocument['missing_nodes']>([])
  readonly isPaused = signal(false)
  readonly failure = signal<ApiFailure | undefined>(undefined)
  private readonly api: ApiClient
  private path = ''
  private feed: EventFeed<RequestsDocument> | undefined
  private unsubscribe = (): void => {}
  private nextKey = 0

  constructor(api: ApiClient) {
    this.api = api
  }

  /** Clears the log and subscribes to the requests that match `query`. */
  subscribe(query: string): void {
    this.path = `/requests${query === '' ? '' : `?${query}`}`
    batch(() => {
      this.requests.value = []
      this.skippedCount.value = 0
    })
    if (!this.isPaused.peek()) this.connect()
  }

  /**
   * Pauses or resumes the log. Pausing closes the stream, so nodes stop collecting requests for
   * this page.
   */
  setPaused(isPaused: boolean): void {
    this.isPaused.value = isPaused
    if (isPaused) this.close()
    else this.connect()
  }

  close(): void {
    this.unsubscribe()
    this.feed?.close()
    this.feed = undefined
  }

  private connect(): void {
    this.close()
    const onData = (document: RequestsDocument): void => this.receive(document)
    this.feed = new EventFeed({ api: this.api, path: this.path, onData })
    this.unsubscribe = this.feed.failure.subscribe((failure) => (this.failure.value = failure))
  }

  private receive({ requests, skipped, missing_nodes: missingNodes }: RequestsDocument): void {
    const newRequests = requests
      .map((request) => ({ ...request, key: this.nextKey++ }))
      .toReversed()
    batch(() => {
      this.requests.value = [...newRequests, ...this.requests.value].slice(0, REQUESTS_MAX)
      this.skippedCount.value += skipped
      this.missingNodes.value = missingNodes
    })
  }
}
