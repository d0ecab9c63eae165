import { signal } from '@preact/signals'
import { EventParser } from '../../src/sdk/admin/event-parser.ts'
import { ApiFailure, type ApiClient } from './api-client.ts'

/** Beyond this silence the connection is dead: the node sends a comment every 15 s. */
const SILENCE_MS = 40_000

const RETRY_MIN_MS = 500
const RETRY_MAX_MS = 10_000

export interface FeedOptions<Data> {
  readonly api: ApiClient
  readonly path: string
  readonly receive: (data: Data) => void
}

/**
 * Follows a stream of the API until it is closed; `EventSource` sends no token. After a loss it
 * connects again and names the last event that it has seen, so that the node sends what was missed.
 */
export class EventFeed<Data> {
  /** Why nothing arrives now; undefined while connected. */
  readonly failure = signal<ApiFailure | undefined>(undefined)
  private readonly options: FeedOptions<Data>
  private readonly closed = new AbortController()
  private lastEventId = ''
  /** Ends the pause before the next attempt. */
  private wake = (): void => {}

  constructor(options: FeedOptions<Data>) {
    this.options = options
    void this.follow()
  }

  close(): void {
    this.closed.abort()
    this.wake()
  }

  private async follow(): Promise<void> {
    let waitMs = RETRY_MIN_MS
    while (!this.closed.signal.aborted) {
      const { failure, hadEvents } = await this.readConnection()
      if (this.closed.signal.aborted) return
      this.failure.value = failure
      waitMs = hadEvents ? RETRY_MIN_MS : Math.min(waitMs * 2, RETRY_MAX_MS)
      await this.pause(waitMs)
    }
  }

  /** Reads one connection to its end. */
  private async readConnection(): Promise<{ failure: ApiFailure; hadEvents: boolean }> {
    const connection = new AbortController()
    const cut = (): void => connection.abort()
    this.closed.signal.addEventListener('abort', cut)
    let silence = window.setTimeout(cut, SILENCE_MS)
    let hadEvents = false
    try {
      const { api, path } = this.options
      const response = await api.open(path, this.lastEventId, connection.signal)
      this.failure.value = undefined
      const reader = response.body?.getReader()
      const parser = new EventParser()
      const decoder = new TextDecoder()
      for (let piece = await reader?.read(); piece?.done === false; piece = await reader?.read()) {
        clearTimeout(silence)
        silence = window.setTimeout(cut, SILENCE_MS)
        hadEvents = true
        this.receive(parser, decoder.decode(piece.value, { stream: true }))
      }
      return { failure: new ApiFailure(0, 'the connection ended'), hadEvents }
    } catch (error) {
      const failure =
        error instanceof ApiFailure ? error : new ApiFailure(0, 'the connection broke')
      return { failure, hadEvents }
    } finally {
      clearTimeout(silence)
      this.closed.signal.removeEventListener('abort', cut)
    }
  }

  private receive(parser: EventParser, text: string): void {
    for (const { id, type, data } of parser.read(text)) {
      this.lastEventId = id ?? this.lastEventId
      // The last event before the node cuts a slow reader: it carries no data of the feed.
      if (data !== '' && type !== 'slow') this.options.receive(JSON.parse(data) as Data)
    }
  }

  private async pause(waitMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = window.setTimeout(resolve, waitMs)
      this.wake = () => {
        clearTimeout(timer)
        resolve()
      }
    })
  }
}
