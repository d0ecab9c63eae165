import type { ServerHttp2Stream } from 'node:http2'
import type { Fields } from '../../../http1/head/fields.ts'

/** A request on its stream. */
export interface ReceivedStream {
  readonly stream: ServerHttp2Stream
  /** With pseudo-fields. */
  readonly fields: Readonly<Fields>
  readonly hasBody: boolean
  /** Empty until they arrive, which may be before the body is read. */
  trailers: Fields
}

/** Other clients wait for at most so many requests of one connection. */
const STREAMS_PER_TICK = 32

/**
 * The streams of a connection whose requests have not begun. They begin at the end of a tick, in
 * order, when the frames behind them were read: a request that is cancelled at once (rapid reset,
 * CVE-2023-44487) then costs no agent and no service anything.
 */
export class NewStreams {
  private readonly begin: (received: ReceivedStream) => void
  private waiting: ReceivedStream[] = []

  constructor(begin: (received: ReceivedStream) => void) {
    this.begin = begin
  }

  add(stream: ServerHttp2Stream, fields: Readonly<Fields>, hasBody: boolean): void {
    const received: ReceivedStream = { stream, fields, hasBody, trailers: [] }
    if (hasBody) {
      stream.once('trailers', (_headers: object, _flags: number, trailers: Fields) => {
        received.trailers = trailers
      })
    }
    if (this.waiting.push(received) === 1) setImmediate(this.beginSome)
  }

  private readonly beginSome = (): void => {
    // After a reset with NO_ERROR, node:http2 may keep a stream until its bytes are read.
    for (const { stream } of this.waiting) if (stream.closed) stream.destroy()
    const open = this.waiting.filter(({ stream }) => !stream.destroyed)
    this.waiting = open.splice(STREAMS_PER_TICK)
    if (this.waiting.length > 0) setImmediate(this.beginSome)
    for (const received of open) this.begin(received)
  }
}
