import type { Socket } from 'node:net'
import type { RawHeaders } from '#core/http/headers.ts'
import { withoutHopByHop } from '#core/http/hop-by-hop.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import { Http2Error } from '#io/net/pool/http2-error.ts'
import { toHttp1ResponseHead, toHttp2RequestHead } from '#io/net/pool/http2-heads.ts'
import { startHttp2Client } from '#io/net/pool/http2-status.ts'
import { assert } from '#std/assert.ts'
import type { BodyCopy } from './body-copy.ts'

/** The response to a replay, filled in as it arrives. */
export interface ReplayResponse {
  status: number
  responseHeaders: RawHeaders
  readonly responseBody: BodyCopy
}

/** Sends one request over cleartext HTTP/2, records the response and closes the socket. */
export async function replayOverHttp2(
  tcpSocket: Socket,
  { head, body }: { readonly head: RequestHead; readonly body: BodyCopy },
  response: ReplayResponse,
): Promise<void> {
  const { socket, connection } = startHttp2Client(tcpSocket)
  const requestHead = toHttp2RequestHead(head.method, head.target, head.headers)
  const trailers = withoutHopByHop(body.trailers ?? [])
  const hasBody = body.byteCount > 0 || trailers.length > 0
  await new Promise<void>((resolve, reject) => {
    const stream = connection.open({ ...requestHead, scheme: 'http' }, hasBody, {
      head: (responseHead) => {
        if (responseHead.status < 200) return
        response.status = responseHead.status
        response.responseHeaders = toHttp1ResponseHead(responseHead).headers
      },
      data: (bytes) => {
        response.responseBody.data(bytes)
        stream?.consumed(bytes.length)
      },
      end: (responseTrailers) => {
        response.responseBody.end([...responseTrailers])
        resolve()
      },
      drain: () => {},
      closed: (cause) => {
        if (cause !== undefined) reject(socket.error ?? new Http2Error(cause))
      },
    })
    assert(stream !== undefined, 'a new connection must accept a stream')
    if (body.byteCount > 0) stream.write(body.bytes)
    if (hasBody) stream.end(trailers)
  }).finally(() => tcpSocket.destroy())
}
