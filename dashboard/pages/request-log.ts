import { batch, signal } from '@preact/signals'
import type {
  RequestDocument,
  RequestsDocument,
} from '#server/features/inspector/request-operations.ts'
import type { ApiClient, ApiFailure } from '../api/api-client.ts'
import { EventFeed } from '../api/event-feed.ts'

/** How many requests the page keeps. Older ones are dropped. */
const REQUESTS_MAX = 500

/** A request with a stable key for rendering. */
export interface LoggedRequest extends RequestDocument {
  readonly key: number
}

/** The cluster's sample of recent requests, followed live, newest first. */
export class RequestLog {
  readonly requests = signal<readonly LoggedRequest[]>([])
  /**
   * How many matching requests the server has dropped from the feed, because of its rate limit,
   * since the feed started.
   */
  readonly skippedCount = signal(0)
  readonly missingNodes = signal<RequestsDocument['missing_nodes']>([])
  readonly isLoaded = signal(false)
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

  /** Clears the log, resumes it, and subscribes to the requests that match `query`. */
  subscribe(query: string): void {
    this.path = `/requests?recent=true${query === '' ? '' : `&${query}`}`
    batch(() => {
      this.requests.value = []
      this.skippedCount.value = 0
      this.isLoaded.value = false
    })
    this.setPaused(false)
  }

  /** Pauses or resumes the log. Pausing closes the stream. */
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
    // Each reconnect sends the sample again.
    const shownIds = new Set(this.requests.value.map(identify))
    const newRequests = requests
      .filter((request) => !shownIds.has(identify(request)))
      .map((request) => Object.assign(request, { key: this.nextKey++ }))
      .toReversed()
    batch(() => {
      this.requests.value = [...newRequests, ...this.requests.value]
        .toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time))
        .slice(0, REQUESTS_MAX)
      this.isLoaded.value = true
      this.skippedCount.value += skipped
      this.missingNodes.value = missingNodes
    })
  }
}

/** Identifies a request by properties that the sample does not truncate. */
function identify(request: RequestDocument): string {
  const { node_id: nodeId, time, client, status, duration_ms: durationMs } = request
  return [nodeId, time, client, status, durationMs].join(' ')
}
