import type { ServerHttp2Stream } from 'node:http2'
import type { Fields } from '../../../http/fields.ts'

/** A request on its stream. */
export interface ReceivedStream {
  readonly stream: ServerHttp2Stream
  /** With pseudo-fields. */
  readonly fields: Readonly<Fields>
  readonly hasBody: boolean
  /** Empty until they arrive, which may be before the body is read. */
  trailers: Fields
}

/** Keeps the trailers of a new stream until its body is read. */
export function receiveStream(
  stream: ServerHttp2Stream,
  fields: Readonly<Fields>,
  hasBody: boolean,
): ReceivedStream {
  const received: ReceivedStream = { stream, fields, hasBody, trailers: [] }
  if (hasBody) {
    stream.once('trailers', (_headers: object, _flags: number, trailers: Fields) => {
      received.trailers = trailers
    })
  }
  return received
}
