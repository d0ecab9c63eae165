import type { Writable } from 'node:stream'

/** A proxy or a browser would take a longer silence for a dead connection. */
const HEARTBEAT_MS = 15_000

/** Bytes that may wait for a slow reader. */
const WAITING_BYTES_MAX = 1024 * 1024

/** How long a reader that was cut off has for what was sent before. */
const LAST_WORDS_MS = 5_000

/** The head of a response with events. */
export const EVENT_FIELDS = {
  'content-type': 'text/event-stream',
  'cache-control': 'no-store',
  // nginx would hold events back until its buffer is full.
  'x-accel-buffering': 'no',
} as const

/** An event for the client; `id` comes back as `Last-Event-ID` when the client connects anew. */
export interface StreamedEvent<Data> {
  readonly id?: string
  /** The event's type for `EventSource`; without it `message`. */
  readonly type?: string
  readonly data: Data
}

/**
 * Server-sent events on one response (WHATWG HTML §9.2). A reader that is too slow gets the event
 * `slow` and is cut: it never holds more than a fixed amount of memory. `EventSource` then connects
 * again with the id of the last event that it has read.
 */
export class EventStream<Data> {
  /** The id of the last event that the client has seen, from an earlier connection. */
  readonly lastEventId: string | undefined
  private readonly body: Writable
  private readonly heartbeat: NodeJS.Timeout
  private isOpen = true

  constructor(body: Writable, lastEventId: string | undefined) {
    this.body = body
    this.lastEventId = lastEventId
    this.heartbeat = setInterval(() => this.write(':\n\n'), HEARTBEAT_MS)
    body.once('close', () => this.stop())
    // Some clients and proxies wait for the first bytes of a body.
    body.write(':\n\n')
  }

  send({ id, type, data }: StreamedEvent<Data>): void {
    const idLine = id === undefined ? '' : `id: ${id}\n`
    const typeLine = type === undefined ? '' : `event: ${type}\n`
    this.write(`${idLine}${typeLine}data: ${JSON.stringify(data)}\n\n`)
  }

  /** Tells the client what to send as `Last-Event-ID`, also if no event ever comes. */
  mark(id: string): void {
    this.write(`id: ${id}\n\n`)
  }

  /** Resolves when the client has read what was sent, or is gone: for senders that can wait. */
  async drained(): Promise<void> {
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

  /** Calls `closed` when the client is gone or cut off; at once if it is. */
  onClose(closed: () => void): void {
    if (this.isOpen) this.body.once('close', closed)
    else closed()
  }

  private write(text: string): void {
    if (!this.isOpen) return
    this.body.write(text)
    if (this.body.writableLength <= WAITING_BYTES_MAX) return
    this.stop()
    const reason = { error: 'the client reads too slowly; connect again to go on' }
    this.body.end(`event: slow\ndata: ${JSON.stringify(reason)}\n\n`)
    setTimeout(() => this.body.destroy(), LAST_WORDS_MS).unref()
  }

  private stop(): void {
    this.isOpen = false
    clearInterval(this.heartbeat)
  }
}
