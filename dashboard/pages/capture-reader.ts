import { batch, signal } from '@preact/signals'
import type {
  CaptureDocument,
  CapturedRequestDocument,
  CapturedRequestsDocument,
} from '../../src/server/features/inspector/capture-operations.ts'
import type { ApiClient, ApiFailure } from '../api/api-client.ts'
import type { LoggedRequest } from './request-log.ts'

/** How many requests the page keeps. Older ones are dropped. */
const KEPT_MAX = 5_000

/** The polling intervals while the capture is running and after it has finished. */
const RUNNING_MS = 1_000
const OVER_MS = 5_000

/** How long a new capture may take to reach the other nodes. A 404 in that time is ignored. */
const SPREAD_MS = 3_000

export type CapturedRequest = LoggedRequest & CapturedRequestDocument

/** Pages through an endpoint's capture, then polls for newly recorded requests. */
export class CaptureReader {
  /** Undefined if there is no capture, or if nothing has been loaded yet. */
  readonly capture = signal<CapturedRequestsDocument | undefined>(undefined)
  /** Newest first. */
  readonly requests = signal<readonly CapturedRequest[]>([])
  readonly failure = signal<ApiFailure | undefined>(undefined)
  /** True if the API reported that there is no capture. */
  readonly isMissing = signal(false)
  /** Builds the capture's API path, including the tenant and an optional action such as `/stop`. */
  readonly path: (action?: string) => string
  private readonly api: ApiClient
  private timer: number | undefined
  private cursor = ''
  private count = 0
  private startedAtMs = -Infinity
  /** Incremented for each poll, so that responses to superseded polls can be ignored. */
  private question = 0

  constructor(api: ApiClient, { id, tenantId }: { id: string; tenantId: string }) {
    this.api = api
    const tenant = encodeURIComponent(tenantId)
    this.path = (action = '') =>
      `/endpoints/${encodeURIComponent(id)}/capture${action}?tenant=${tenant}`
  }

  /** Starts polling. Returns a function that stops it. */
  open(): () => void {
    document.addEventListener('visibilitychange', this.wake)
    this.wake()
    return () => {
      document.removeEventListener('visibilitychange', this.wake)
      clearTimeout(this.timer)
      this.question += 1
    }
  }

  async start(duration: string): Promise<void> {
    await this.api.call<CaptureDocument>('POST', this.path(), { for: duration })
    this.startedAtMs = performance.now()
    this.forget()
    this.wake()
  }

  async stop(): Promise<void> {
    await this.api.call('POST', this.path('/stop'))
    this.wake()
  }

  async delete(): Promise<void> {
    await this.api.call('DELETE', this.path())
    this.startedAtMs = -Infinity
    this.forget()
    this.wake()
  }

  private readonly wake = (): void => {
    clearTimeout(this.timer)
    if (!document.hidden) void this.read()
  }

  private async read(): Promise<void> {
    const question = ++this.question
    const isOld = (): boolean => question !== this.question
    let delayMs = OVER_MS
    try {
      const path = `${this.path()}&cursor=${this.cursor}`
      const found = await this.api.call<CapturedRequestsDocument>('GET', path)
      if (isOld()) return
      this.receive(found)
      if (found.running) delayMs = RUNNING_MS
      if (found.next !== undefined) delayMs = 0
    } catch (error) {
      if (isOld()) return
      this.fail(error as ApiFailure)
      if (this.isSpreading) delayMs = RUNNING_MS
    }
    this.timer = window.setTimeout(this.wake, delayMs)
  }

  private receive(found: CapturedRequestsDocument): void {
    batch(() => {
      // A different start time means that an operator has started a new capture.
      if (this.capture.value?.since !== found.since) this.forget()
      const added = found.requests
        .map((request) => ({ ...request, key: this.count++ }))
        .toReversed()
      if (added.length > 0) {
        this.requests.value = [...added, ...this.requests.value]
          .sort((a, b) => b.time.localeCompare(a.time))
          .slice(0, KEPT_MAX)
      }
      this.cursor = found.latest
      this.capture.value = found
      this.failure.value = undefined
      this.isMissing.value = false
    })
  }

  private fail(failure: ApiFailure): void {
    const isMissing = failure.status === 404
    if (isMissing && this.isSpreading) return
    batch(() => {
      if (isMissing) this.forget()
      this.isMissing.value = isMissing
      this.failure.value = isMissing ? undefined : failure
    })
  }

  private get isSpreading(): boolean {
    return performance.now() - this.startedAtMs < SPREAD_MS
  }

  private forget(): void {
    this.cursor = ''
    batch(() => {
      this.capture.value = undefined
      this.requests.value = []
    })
  }
}
