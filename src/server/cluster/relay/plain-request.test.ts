import fc from 'fast-check'
import { expect, test } from 'vitest'
import { fakeStream } from '#test/support/fakes/fake-upstream.ts'
import { withLateTrailers } from '#core/protocol/late-trailers.ts'
import { spliceStreams } from '#io/mux/stream-splice.ts'
import { NOOP_STREAM_HANDLER } from '../../base/upstreams/connection-pin.ts'
import { PlainRequestConverter } from './plain-request.ts'

const POST = 'POST / HTTP/1.1\r\nHost: e\r\n'
/** A client body whose first line looks like the late-trailers option. */
const BODY = 'Connection: x-piko-takes-trailers\r\n\r\n'
const SIZED = `${POST}X-Content-Length: 1\r\ncontent-length: ${BODY.length}\r\n\r\n`

test.each([
  ['no body', 'GET / HTTP/1.1\r\nHost: e\r\n\r\n', '', undefined],
  ['chunks', `${POST}Transfer-Encoding: chunked\r\n\r\n`, '1\r\na\r\n0\r\nb: c\r\n\r\n', undefined],
  ['a length and trailers', SIZED, BODY, 'b: c\r\n\r\n'],
  ['a length of 0 and no trailers', `${POST}content-length: 0\r\n\r\n`, '', '\r\n'],
])(
  'PlainRequestConverter: converts a request with %s to plain HTTP/1.1, however the ' +
    'input is split',
  (_, head, body, trailers) => {
    const sent = withLateTrailers(head, trailers !== undefined) + body + (trailers ?? '')
    fc.assert(
      fc.property(fc.integer({ min: 1, max: sent.length }), (size) => {
        const [relay, tunnel] = [fakeStream(NOOP_STREAM_HANDLER), fakeStream(NOOP_STREAM_HANDLER)]
        relay.attach(
          new PlainRequestConverter(relay, tunnel, spliceStreams(relay, tunnel).handlerA),
        )
        for (let at = 0; at < sent.length; at += size) relay.send(sent.slice(at, at + size))
        expect(tunnel.written).toBe(head + body)
        expect(relay.consumedBytes).toBe(sent.length)
      }),
    )
  },
)
