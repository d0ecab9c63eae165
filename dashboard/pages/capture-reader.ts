import { batch, signal } from '@preact/signals'
import type {
  CaptureDocument,
  CapturedRequestDocument,
  CapturedRequestsDocument,
  CapturesDocument,
} from '#server/features/inspector/capture-operations.ts'
import type { ApiClient, ApiFailure } from '../api/api-client.ts'
import { assertUnchanged } from '../api/assert-unchanged.ts'
import { warnIfUnknownEndpoint } from '../api/unknown-endpoint.ts'
import type { LoggedRequest } from './request-log.ts'

/** How many requests the page keeps. Older ones are dropped. */
const REQUESTS_MAX = 5_000

/** The polling intervals while the capture is running and after it has finished. */
const RUNNING_POLL_INTERVAL_MS = 1_000
const FINISHED_POLL_INTERVAL_MS = 5_000

/**
 * How long a new capture may take to propagate to the other nodes. 404 responses are ignored during
 * this time.
 */
const PROPAGATION_DELAY_MS = 3_000

export type CapturedRequest = LoggedRequest & CapturedRequestDocument

/** Pages through an endpoint's capture, then polls for newly recorded requests. */
export class CaptureReader {
  /**
   * The latest capture response. Undefined if there is no capture, or if nothing has been loaded
   * yet.
   */
  readonly capture = signal<CapturedRequestsDocument | undefined>(undefined)
  /** The captured requests, newest first. */
  readonly requests = signal<readonly CapturedRequest[]>([])
  readonly failure = signal<ApiFailure | undefined>(undefined)
  /** True if the API reported that there is no capture. */
  readonly isMissing = signal(false)
  /** Builds the capture's API path, including the tenant and an optional action such as `/stop`. */
  readonly path: (action?: string) => string
  private readonly api: ApiClient
  private readonly endpoint: { id: string; tenantId: string }
  private timer: number | undefined
  private cursor = ''
  private nextKey = 0
  private startedAtMs = -Infinity
  /** Incremented for each poll, so that responses to superseded polls can be ignored. */
  private generation = 0

  constructor(api: ApiClient, { id, tenantId }: { id: string; tenantId: string }) {
    this.api = api
    this.endpoint = { id, tenantId }
    const tenant = encodeURIComponent(tenantId)
    this.path = (action = '') =>
      `/endpoints/${encodeURIComponent(id)}/capture${action}?tenant=${tenant}`
  }

  /** Starts polling. Returns a function that stops polling. */
  startPolling(): () => void {
    document.addEventListener('visibilitychange', this.pollIfVisible)
    this.pollIfVisible()
    return () => {
      document.removeEventListener('visibilitychange', this.pollIfVisible)
      clearTimeout(this.timer)
      this.generation += 1
    }
  }

  async start(duration: string): Promise<void> {
    await this.api.call<CaptureDocument>('POST', this.path(), { for: duration })
    this.startedAtMs = performance.now()
    this.reset()
    this.pollIfVisible()
    await warnIfUnknownEndpoint(this.api, this.endpoint)
  }

  /** Rejects if the capture that started at `since` has been replaced or deleted. */
  async checkVersion(since: string): Promise<void> {
    const { id, tenantId } = this.endpoint
    await assertUnchanged<CapturesDocument>(
      this.api,
      '/captures',
      since,
      ({ captures }) =>
        captures.find((one) => one.endpoint_id === id && one.tenant_id === tenantId)?.since,
    )
  }

  async stop(): Promise<void> {
    await this.api.call('POST', this.path('/stop'))
    this.pollIfVisible()
  }

  async delete(): Promise<void> {
    await this.api.call('DELETE', this.path())
    this.startedAtMs = -Infinity
    this.reset()
    this.pollIfVisible()
  }

  private readonly pollIfVisible = (): void => {
    clearTimeout(this.timer)
    if (!document.hidden) void this.poll()
  }

  private async poll(): Promise<void> {
    const generation = ++this.generation
    const isStale = (): boolean => generation !== this.generation
    let delayMs = FINISHED_POLL_INTERVAL_MS
    try {
      const path = `${this.path()}&cursor=${this.cursor}`
      const page = await this.api.call<CapturedRequestsDocument>('GET', path)
      if (isStale()) return
      this.handlePage(page)
      if (page.running) delayMs = RUNNING_POLL_INTERVAL_MS
      if (page.next !== undefined) delayMs = 0
    } catch (error) {
      if (isStale()) return
      this.handleFailure(error as ApiFailure)
      if (this.isPropagating) delayMs = RUNNING_POLL_INTERVAL_MS
    }
    this.timer = window.setTimeout(this.pollIfVisible, delayMs)
  }

  private handlePage(page: CapturedRequestsDocument): void {
    batch(() => {
      // A different start time means that an operator has started a new capture.
      if (this.capture.value?.since !== page.since) this.reset()
      const newRequests = page.requests
        .map((request) => ({ ...request, key: this.nextKey++ }))
        .toReversed()
      if (newRequests.length > 0) {
        this.requests.value = [...newRequests, ...this.requests.value]
          .sort((a, b) => b.time.localeCompare(a.time))
          .slice(0, REQUESTS_MAX)
      }
      this.cursor = page.latest
      this.capture.value = page
      this.failure.value = undefined
      this.isMissing.value = false
    })
  }

  private handleFailure(failure: ApiFailure): void {
    const isMissing = failure.status === 404
    if (isMissing && this.isPropagating) return
    batch(() => {
      if (isMissing) this.reset()
      this.isMissing.value = isMissing
      this.failure.value = isMissing ? undefined : failure
    })
  }

  private get isPropagating(): boolean {
    return performance.now() - this.startedAtMs < PROPAGATION_DELAY_MS
  }

  private reset(): void {
    this.cursor = ''
    batch(() => {
      this.capture.value = undefined
      this.requests.value = []
    })
  }
}
