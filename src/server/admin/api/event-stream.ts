import type { Writable } from 'node:stream'

/** Interval between heartbeats, which keep proxies and browsers from closing an idle stream. */
const HEARTBEAT_INTERVAL_MS = 15_000

/** Maximum number of bytes buffered for a slow client. */
const BUFFERED_BYTES_MAX = 1024 * 1024

/**
 * Time that a slow client is given to read the buffered events before its connection is destroyed.
 */
const CLOSE_TIMEOUT_MS = 5_000

/** Response headers for an event stream. */
export const EVENT_STREAM_HEADERS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  // Disable nginx's response buffering, which would delay events.
  'x-accel-buffering': 'no',
} as const

/** A server-sent event. The client returns `id` in `Last-Event-ID` when it reconnects. */
export interface StreamedEvent<Data> {
  readonly id?: string
  /** The event type seen by `EventSource`. Defaults to `message`. */
  readonly type?: string
  readonly data: Data
}

/**
 * Writes server-sent events (WHATWG HTML §9.2) to a response. To bound memory use, a client that
 * reads too slowly is sent a `slow` event and disconnected. `EventSource` then reconnects with the
 * id of the last event it read.
 */
export class EventStream<Data> {
  /** The id of the last event that the client received on a previous connection. */
  readonly lastEventId: string | undefined
  private readonly body: Writable
  private readonly heartbeatTimer: NodeJS.Timeout
  private isOpen = true

  constructor(body: Writable, lastEventId: string | undefined) {
    this.body = body
    this.lastEventId = lastEventId
    this.heartbeatTimer = setInterval(() => this.write(':\n\n'), HEARTBEAT_INTERVAL_MS)
    body.once('close', () => this.stop())
    // Send an SSE comment line right away, because some clients and proxies wait for the first body
    // bytes.
    body.write(':\n\n')
  }

  send({ id, type, data }: StreamedEvent<Data>): void {
    const idLine = id === undefined ? '' : `id: ${id}\n`
    const typeLine = type === undefined ? '' : `event: ${type}\n`
    this.write(`${idLine}${typeLine}data: ${JSON.stringify(data)}\n\n`)
  }

  /**
   * Sets the id that the client sends as `Last-Event-ID` on reconnect, without sending an event.
   */
  sendLastEventId(id: string): void {
    this.write(`id: ${id}\n\n`)
  }

  /**
   * Resolves when the write buffer has drained or the client has disconnected. Await this to honor
   * backpressure.
   */
  async waitForDrain(): Promise<void> {
    const { body } = this
    if (!this.isOpen || !body.writableNeedDrain) return
    await new Promise<void>((resolve) => {
      const done = (): void => {
        body.off('drain', done).off('close', done)
        resolve()
      }
      body.on('drain', done).on('close', done)
    })
  }

  /** Calls `callback` when the stream closes, or immediately if it is already closed. */
  onClose(callback: () => void): void {
    if (this.isOpen) this.body.once('close', callback)
    else callback()
  }

  private write(text: string): void {
    if (!this.isOpen) return
    this.body.write(text)
    if (this.body.writableLength <= BUFFERED_BYTES_MAX) return
    this.stop()
    const reason = { error: 'the client reads too slowly; connect again to go on' }
    this.body.end(`event: slow\ndata: ${JSON.stringify(reason)}\n\n`)
    setTimeout(() => this.body.destroy(), CLOSE_TIMEOUT_MS).unref()
  }

  private stop(): void {
    this.isOpen = false
    clearInterval(this.heartbeatTimer)
  }
}
