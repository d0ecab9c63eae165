import { signal } from '@preact/signals'
import { EventParser } from '#sdk/admin/event-parser.ts'
import { ApiFailure, type ApiClient } from './api-client.ts'

/**
 * Idle time after which the connection is considered dead. The node sends a heartbeat every 15 s.
 */
const IDLE_TIMEOUT_MS = 40_000

const RETRY_MIN_MS = 500
const RETRY_MAX_MS = 10_000

export interface FeedOptions<Data> {
  readonly api: ApiClient
  readonly path: string
  readonly onData: (data: Data) => void
}

/**
 * Subscribes to a server-sent event stream until closed. Used instead of `EventSource`, which
 * cannot send a token. Reconnects with exponential backoff and sends `Last-Event-ID`, so that the
 * node replays missed events.
 */
export class EventFeed<Data> {
  /** The last connection error. Undefined while connected. */
  readonly failure = signal<ApiFailure | undefined>(undefined)
  private readonly options: FeedOptions<Data>
  private readonly closeController = new AbortController()
  private lastEventId = ''
  /** Interrupts the current backoff delay. */
  private interruptSleep = (): void => {}

  constructor(options: FeedOptions<Data>) {
    this.options = options
    void this.runReconnectLoop()
  }

  close(): void {
    this.closeController.abort()
    this.interruptSleep()
  }

  private async runReconnectLoop(): Promise<void> {
    let backoffMs = RETRY_MIN_MS
    while (!this.closeController.signal.aborted) {
      const { failure, hadEvents } = await this.readConnection()
      if (this.closeController.signal.aborted) return
      this.failure.value = failure
      backoffMs = hadEvents ? RETRY_MIN_MS : Math.min(backoffMs * 2, RETRY_MAX_MS)
      await this.sleep(backoffMs)
    }
  }

  /** Connects and reads events until the connection closes or fails. */
  private async readConnection(): Promise<{ failure: ApiFailure; hadEvents: boolean }> {
    const connection = new AbortController()
    const abort = (): void => connection.abort()
    this.closeController.signal.addEventListener('abort', abort)
    let idleTimer = window.setTimeout(abort, IDLE_TIMEOUT_MS)
    let hadEvents = false
    try {
      const { api, path } = this.options
      const response = await api.openEventStream(path, this.lastEventId, connection.signal)
      this.failure.value = undefined
      const reader = response.body?.getReader()
      const parser = new EventParser()
      const decoder = new TextDecoder()
      for (let chunk = await reader?.read(); chunk?.done === false; chunk = await reader?.read()) {
        clearTimeout(idleTimer)
        idleTimer = window.setTimeout(abort, IDLE_TIMEOUT_MS)
        hadEvents = true
        this.dispatchEvents(parser, decoder.decode(chunk.value, { stream: true }))
      }
      return { failure: new ApiFailure(0, 'the connection was closed'), hadEvents }
    } catch (error) {
      const failure =
        error instanceof ApiFailure ? error : new ApiFailure(0, 'the connection was lost')
      return { failure, hadEvents }
    } finally {
      clearTimeout(idleTimer)
      this.closeController.signal.removeEventListener('abort', abort)
    }
  }

  private dispatchEvents(parser: EventParser, text: string): void {
    for (const { id, type, data } of parser.read(text)) {
      this.lastEventId = id ?? this.lastEventId
      // Skip the `slow` event, which carries no feed data. The node sends this event before
      // disconnecting a slow consumer.
      if (data !== '' && type !== 'slow') this.options.onData(JSON.parse(data) as Data)
    }
  }

  private async sleep(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = window.setTimeout(resolve, waitMs)
      this.interruptSleep = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}
