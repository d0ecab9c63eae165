import { batch, signal } from '@preact/signals'
import type {
  CaptureDocument,
  CapturedRequestDocument,
  CapturedRequestsDocument,
} from '../../src/server/features/inspector/capture-operations.ts'
import type { ApiClient, ApiFailure } from '../api/api-client.ts'
import type { LoggedRequest } from './request-log.ts'

/** What the page keeps; older requests are dropped. */
const KEPT_MAX = 5_000

/** How often the nodes are asked for new requests, while the capture runs and after it. */
const RUNNING_MS = 1_000
const OVER_MS = 5_000

/** Another node than the one that started a capture may not know it for so long. */
const SPREAD_MS = 3_000

export type CapturedRequest = LoggedRequest & CapturedRequestDocument

/** Reads the capture of an endpoint page by page, and then what is recorded since. */
export class CaptureReader {
  /** Undefined: there is none, or nothing was read yet. */
  readonly capture = signal<CapturedRequestsDocument | undefined>(undefined)
  /** Newest first. */
  readonly requests = signal<readonly CapturedRequest[]>([])
  readonly failure = signal<ApiFailure | undefined>(undefined)
  /** Whether the nodes said that there is no capture. */
  readonly isMissing = signal(false)
  /** Below `/endpoints`, with the tenant. */
  readonly path: (action?: string) => string
  private readonly api: ApiClient
  private timer: number | undefined
  private cursor = ''
  private count = 0
  private startedAtMs = -Infinity
  /** Responses to earlier questions are old after an action. */
  private question = 0

  constructor(api: ApiClient, { id, tenantId }: { id: string; tenantId: string }) {
    this.api = api
    const tenant = encodeURIComponent(tenantId)
    this.path = (action = '') =>
      `/endpoints/${encodeURIComponent(id)}/capture${action}?tenant=${tenant}`
  }

  /** Reads until the returned call. */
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
      // An operator has started another one.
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
