import type { IncomingMessage, ServerResponse } from 'node:http'
import { finished } from 'node:stream'

/** How much of a body is kept for the Request while the handler reads it from `incoming`. */
const SHARED_BYTES_MAX = 1024 * 1024

/**
 * Returns the body of a fetch Request. The stream takes nothing from `incoming` before its first
 * read, because the handler may read `incoming` instead. Cancelling discards the rest of the body.
 *
 * `Readable.toWeb` reads at once, and on Node.js 20 to 24 it can throw an uncaught exception after
 * its stream is cancelled.
 */
export function toBodyStream(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): ReadableStream<Uint8Array> {
  /** Whether this stream starts and pauses `incoming`. Until then it only observes the data. */
  let controlsFlow = false
  let detach = (): void => {}
  const pull = (): void => {
    controlsFlow = true
    incoming.resume()
  }
  const start = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    // Copy each chunk, because its buffer also holds the data of other connections. A chunk is a
    // string if the handler has called `incoming.setEncoding`.
    const enqueue = (chunk: Buffer | string): void => {
      const encoding = incoming.readableEncoding ?? undefined
      const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk
      controller.enqueue(new Uint8Array(bytes))
    }
    const onData = (chunk: Buffer | string): void => {
      enqueue(chunk)
      const queuedBytes = -(controller.desiredSize ?? 0)
      if (controlsFlow) {
        if (queuedBytes >= incoming.readableHighWaterMark) incoming.pause()
      } else if (queuedBytes > SHARED_BYTES_MAX) {
        detach()
        controller.error(new TypeError('the request body was already read from `incoming`'))
      }
    }
    const stopWatching = finished(incoming, (error) => {
      detach()
      if (error && !incoming.complete) return controller.error(error)
      // A body that arrived in full stays readable after its client has left.
      const read = (): Buffer | string | null => incoming.read() as Buffer | string | null
      for (let chunk = read(); chunk !== null; chunk = read()) enqueue(chunk)
      controller.close()
    })
    // Unlike `on`, `prependListener` does not start the flow.
    incoming.prependListener('data', onData)
    detach = () => {
      stopWatching()
      incoming.off('data', onData)
    }
  }
  const cancel = (): void => {
    detach()
    incoming.resume()
  }
  // After the response, node:http discards a body unless `read` has been called. Buffer the start
  // of an unread body instead, so that a small one lets `incoming` end and close.
  incoming.read(0)
  outgoing.once('finish', () => incoming.readableFlowing === null && pull())
  return new ReadableStream(
    { start, pull, cancel },
    { highWaterMark: 0, size: (chunk) => chunk.byteLength },
  )
}
