import { once } from 'node:events'
import { constants } from 'node:http2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { FakeStream } from '#test/support/fakes/fake-stream.ts'
import { frames, FrameType } from '#test/support/http2/http2-frames.ts'
import { Http2Peer, type Http2Request } from '#test/support/http2/http2-peer.ts'
import type { HandshakeQueue, StartDial } from '#io/net/pool/handshake-queue.ts'
import { SocketPool } from '#io/net/pool/socket-pool.ts'
import { BatchFlusher } from '#io/net/loop/batch-flusher.ts'
import { Http2Pools } from './http2-pools.ts'
import { FailureReasons } from './service-failure.ts'
import { ServiceExchange } from './service-exchange.ts'
import { eventually } from '#test/support/runner/eventually.ts'

/** Tests tunnel requests against an HTTP/2 service that replies with scripted frames. */

const { NGHTTP2_CANCEL, NGHTTP2_HTTP_1_1_REQUIRED, NGHTTP2_NO_ERROR, NGHTTP2_REFUSED_STREAM } =
  constants

const GET = 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'
const HEAD = GET.replace('GET', 'HEAD')
const POST = 'POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 4\r\n\r\nbody'
const LARGE_POST = POST.replace('4', '100004') + 'a'.repeat(100_000)
const EMPTY_POST = GET.replace('GET', 'POST')
const OK = [':status', '200'] as const
const TRUNCATED = ({ id }: Http2Request) => [frames.head(id, [OK]), frames.data(id, 'part')]
const WHOLE = ({ id }: Http2Request) => [
  frames.head(id, [OK, ['content-length', '2']]),
  frames.data(id, 'hi', { end: true }),
]

async function start(
  respond: (request: Http2Request) => readonly Buffer[],
  hasCertificate = false,
  handshakes?: Pick<HandshakeQueue, 'add'>,
) {
  const service = await Http2Peer.start(respond)
  const options = {
    address: { host: '127.0.0.1', port: service.port },
    tls: undefined,
    idleSocketsMax: 10,
    idleTimeoutMs: 10_000,
    ageMaxMs: 0,
    keepAliveMs: 0,
    reuse: 'all',
    headBytesMax: 65_536,
  } as const
  const pool = new SocketPool({ ...options, flusher: new BatchFlusher() })
  const http2 = new Http2Pools({
    ...options,
    handshakes,
    onHttp1Socket: (socket) => pool.adopt(socket),
  })
  onTestFinished(() => {
    http2.close()
    pool.close()
  })
  const request = (text: string) => {
    const stream = new FakeStream()
    const onClosed = vi.fn()
    const exchange = new ServiceExchange(stream, {
      pool,
      http2,
      supportsHalfClose: true,
      basePath: '',
      timeoutMs: 10_000,
      headBytesMax: 65_536,
      failureReasons: new FailureReasons(options.address, hasCertificate),
      onFailure: () => {},
      tracer: { begin: () => undefined },
      connections: { add: () => {}, remove: () => {} },
      onClosed,
    })
    exchange.data(Buffer.from(text, 'latin1'))
    return {
      stream,
      exchange,
      closed: onClosed,
      get done() {
        return eventually(() => expect(onClosed).toHaveBeenCalled())
      },
    }
  }
  /** Sends a request, and resolves with the connection on which it arrives. */
  const connectionOf = async (text: string) => {
    const count = service.requests.length
    request(text)
    await eventually(() => expect(service.requests.length).toBe(count + 1))
    return service.requests[count]?.connection
  }
  return { service, request, connectionOf }
}

test('a response keeps its Content-Length', async () => {
  const { request } = await start(WHOLE)
  const { stream, done } = request(GET)
  await done
  const head = 'HTTP/1.1 200 OK\r\ncontent-length: 2\r\nConnection: close\r\n\r\n'
  expect(stream.calls).toEqual([head, 'hi', 'end'])
})

test('a response without a Content-Length is sent chunked, with its trailers', async () => {
  const { request } = await start(({ id }) => [
    frames.head(id, [OK]),
    frames.data(id, 'hi'),
    frames.head(id, [['grpc-status', '0']], { end: true }),
  ])
  const { stream, done } = request(GET)
  await done
  expect(stream.calls.join('')).toMatch(
    /^HTTP\/1.1 200 OK\r\nTransfer-Encoding: chunked.*\r\nhi\r\n0\r\ngrpc-status: 0\r\n\r\nend$/s,
  )
})

test.each([
  ['a response that ends with its head', GET, [OK, ['grpc-status', '5']], /content-length: 0\r\n/],
  ['a response to HEAD', HEAD, [OK], /^(?!.*(?:content-length|chunked))/s],
  [
    'a 204',
    GET,
    [
      [':status', '204'],
      ['content-length', '0'],
    ],
    /^(?!.*content-length)/s,
  ],
] as const)('%s has no body', async (_, text, fields, expected) => {
  const { request } = await start(({ id }) => [frames.head(id, fields, { end: true })])
  const { stream, done } = request(text)
  await done
  expect(stream.calls).toEqual([expect.stringMatching(expected), 'end'])
  expect(stream.calls[0]).toMatch(/\r\n\r\n$/)
})

test.each(['000', '099'])(
  'a service response with status %s is turned into a 502',
  async (status) => {
    const { request } = await start(({ id }) => [frames.head(id, [[':status', status]])])
    const { stream, done } = request(GET)
    await done
    expect(stream.calls[0]).toMatch(/^HTTP\/1.1 502 /)
  },
)

test.each([
  ['a reset', (request: Http2Request) => [...TRUNCATED(request), frames.reset(request.id, 2)]],
  [
    'a reset without an error',
    (request: Http2Request) => [...TRUNCATED(request), frames.reset(request.id, 0)],
  ],
  [
    'a reset before its length',
    ({ id }: Http2Request) => [
      frames.head(id, [OK, ['content-length', '9']]),
      frames.data(id, 'part'),
      frames.reset(id, 0),
    ],
  ],
  ['a cancel', (request: Http2Request) => [...TRUNCATED(request), frames.reset(request.id, 8)]],
  [
    'the end of the connection',
    (request: Http2Request) => {
      request.socket.write(Buffer.concat(TRUNCATED(request)))
      request.socket.end()
      return []
    },
  ],
])('a response truncated by %s is never reported as complete', async (_, respond) => {
  const { request } = await start(respond)
  const { stream, done } = request(GET)
  await done
  expect(stream.calls[0]).toMatch(/^HTTP\/1.1 200 OK/)
  expect(stream.calls.at(-1)).toBe('reset')
})

test('a request that the HTTP/2 service refuses is retried once', async () => {
  const refused = ({ id }: Http2Request) => [frames.reset(id, NGHTTP2_REFUSED_STREAM)]
  const { request, service } = await start((sent) =>
    service.requests.length === 1 ? refused(sent) : WHOLE(sent),
  )
  const get = request(GET)
  await get.done
  expect([get.stream.calls.at(-1), service.requests.length]).toEqual(['end', 2])

  const other = await start(refused)
  const again = other.request(GET)
  await again.done
  expect(again.stream.calls[0]).toMatch(/^HTTP\/1.1 502 /)
  expect(other.service.requests.length).toBe(2)
})

test('a refused request with a large body is not retried', async () => {
  const { request, service } = await start(({ id }) => [frames.reset(id, NGHTTP2_REFUSED_STREAM)])
  const { stream, done } = request(LARGE_POST)
  await done
  expect(stream.calls[0]).toMatch(/^HTTP\/1.1 502 /)
  expect(service.requests.length).toBe(1)
})

test('REFUSED_STREAM is forwarded to the node only if no earlier attempt could have been processed', async () => {
  const { request, service } = await start(({ id, socket }) => {
    const count = service.requests.length
    if (count === 1) return WHOLE({ id, socket, connection: 0 })
    if (count === 2) socket.destroy()
    return [frames.reset(id, NGHTTP2_REFUSED_STREAM)]
  })
  await request(GET).done
  for (const resetCode of [undefined, NGHTTP2_REFUSED_STREAM]) {
    const { stream, done } = request(GET)
    stream.peerSupportsResetCodes = true
    await done
    expect(stream.resetCode).toBe(resetCode)
  }
  expect(service.requests.length).toBe(5)
})

test('a gRPC response with a Content-Length is sent chunked to keep grpc-status if the node lacks the "late-trailers" feature', async () => {
  const { request } = await start(({ id }) => [
    frames.head(id, [OK, ['content-type', 'application/grpc'], ['content-length', '2']]),
    frames.data(id, 'hi'),
    frames.head(id, [['grpc-status', '0']], { end: true }),
  ])
  const { stream, done } = request(POST)
  await done
  expect(stream.calls.join('')).toMatch(/chunked.*\r\nhi\r\n0\r\ngrpc-status: 0\r\n\r\nend$/s)
})

test('requests left unread by a service that is shutting down are retried on another connection', async () => {
  const { request, service } = await start((sent) =>
    sent.connection === 0 ? [frames.goAway(0, NGHTTP2_NO_ERROR)] : WHOLE(sent),
  )
  const { stream, done } = request(GET)
  await done
  expect(stream.calls.at(-1)).toBe('end')
  expect(service.requests.map(({ connection }) => connection)).toEqual([0, 1])
})

test('when a reused connection closes, a GET is retried and a POST gets a 502', async () => {
  const { request, service } = await start((sent) => {
    if (sent.id === 1) return WHOLE(sent)
    sent.socket.destroy()
    return []
  })
  await request(GET).done
  const replaced = request(GET)
  await replaced.done
  expect(replaced.stream.calls.at(-2)).toBe('hi')
  expect(service.requests.map(({ connection }) => connection)).toEqual([0, 0, 1])
  const post = request(POST)
  await post.done
  expect(post.stream.calls[0]).toMatch(/^HTTP\/1.1 502 /)
})

test('cancelling a request resets its stream at the service', async () => {
  const { request, service } = await start(TRUNCATED)
  const { exchange, stream } = request(GET)
  await eventually(() => expect(stream.calls.join('')).toContain('part'))
  exchange.reset()
  await eventually(() => expect(service.resets).toEqual([NGHTTP2_CANCEL]))
})

test('a response is not ended until tunnel backpressure clears', async () => {
  const { request } = await start(({ id }) => [
    frames.head(id, [OK]),
    frames.data(id, 'one'),
    frames.data(id, 'two', { end: true }),
  ])
  const { exchange, stream, done } = request(GET)
  stream.takes = false
  await eventually(() => expect(stream.calls.join('')).toContain('one'))
  expect(stream.calls).not.toContain('end')
  exchange.drain()
  await done
  expect(stream.calls.join('')).toContain('two')
})

test('a response truncated by a service shutdown is never reported as complete', async () => {
  const { request, service } = await start((sent) => [
    ...TRUNCATED(sent),
    frames.goAway(sent.id, NGHTTP2_NO_ERROR),
  ])
  const { stream, done } = request(GET)
  await eventually(() => expect(stream.calls.join('')).toContain('part'))
  service.requests[0]?.socket.resetAndDestroy()
  await done
  expect(stream.calls.at(-1)).toBe('reset')
})

test('a response counts as complete if its stream is reset after all Content-Length bytes arrived', async () => {
  const { request } = await start(({ id }) => [
    frames.head(id, [OK, ['content-length', '2']]),
    frames.data(id, 'hi'),
    frames.reset(id, NGHTTP2_NO_ERROR),
  ])
  const { stream, done } = request(GET)
  await done
  expect(stream.calls.slice(1)).toEqual(['hi', 'end'])
})

/** Buffers a complete response behind a full tunnel. The service allows one stream at a time. */
async function startPaused() {
  const { request, service } = await start(({ id }) => [
    frames.settings([[constants.NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1]]),
    frames.head(id, [OK]),
    frames.data(id, 'one'),
    frames.data(id, 'two'),
    frames.head(id, [['x-sum', '7']], { end: true }),
  ])
  const paused = request(GET)
  paused.stream.takes = false
  await eventually(() => expect(paused.stream.calls.join('')).toContain('one'))
  return { request, service, ...paused }
}

test('cancelling a complete but still buffered response frees its stream', async () => {
  const { request, service, exchange } = await startPaused()
  exchange.reset()
  await service.ping()
  await request(GET).done
  expect(service.requests.map(({ connection }) => connection)).toEqual([0, 0])
})

test.each(['end', 'resetAndDestroy'] as const)(
  'a complete, buffered response survives the loss of its connection: %s',
  async (close) => {
    const { service, stream, exchange, done } = await startPaused()
    const { socket } = service.requests[0] as Http2Request
    await once(socket[close](), 'close')
    exchange.drain()
    await done
    expect(stream.calls.join('')).toMatch(/one\r\n3\r\ntwo\r\n0\r\nx-sum: 7\r\n\r\nend$/)
  },
)

test('a truncated response is aborted even while the upload is blocked', async () => {
  const { request } = await start((sent) => [...TRUNCATED(sent), frames.reset(sent.id, 0)])
  const { stream, done } = request(LARGE_POST)
  await done
  expect(stream.calls.at(-1)).toBe('reset')
})

test('a response that completes before the upload frees its stream, even if the upload is blocked', async () => {
  const { request, service } = await start((sent) => [
    frames.settings([[constants.NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, 1]]),
    ...TRUNCATED(sent),
    frames.data(sent.id, 'rest', { end: true }),
    frames.reset(sent.id, NGHTTP2_NO_ERROR),
  ])
  const { stream, exchange, done } = request(LARGE_POST)
  stream.takes = false
  await eventually(() => expect(stream.calls.join('')).toContain('part'))
  stream.takes = true
  exchange.drain()
  await done
  service.requests[0]?.socket.write(frames.windowUpdate(0, 65_535))
  await service.ping()
  await request(LARGE_POST).done
  expect(stream.calls.at(-1)).toBe('end')
  expect(service.requests.map(({ connection }) => connection)).toEqual([0, 0])
})

test.each([
  [NGHTTP2_REFUSED_STREAM, 1, false],
  [NGHTTP2_HTTP_1_1_REQUIRED, 1, false],
  [NGHTTP2_REFUSED_STREAM, 0, true],
])(
  'after GOAWAY with code %i and last stream ID %i, a POST is retried: %s',
  async (code, lastId, isResent) => {
    const { request } = await start(({ socket }) => {
      socket.end(frames.goAway(lastId, code))
      return []
    })
    const { exchange, done } = request(EMPTY_POST)
    const resend = vi.spyOn(exchange, 'resend').mockReturnValue(false)
    await done
    expect(resend.mock.calls.length > 0).toBe(isResent)
  },
)

test('a request refused after its response has started is not retried', async () => {
  const { request, service } = await start((sent) => [
    ...TRUNCATED(sent),
    frames.reset(sent.id, NGHTTP2_REFUSED_STREAM),
  ])
  const { stream, done } = request(EMPTY_POST)
  await done
  expect([stream.calls.at(-1), service.requests.length]).toEqual(['reset', 1])
})

test('repeated response headers and trailers are not merged', async () => {
  const twice = (name) =>
    [
      [name, 'a'],
      [name, 'b'],
    ] as const
  const { request } = await start(({ id }) => [
    frames.head(id, [OK, ...twice('location')]),
    frames.head(id, twice('x-bin'), { end: true }),
  ])
  const { stream, done } = request(GET)
  await done
  expect(stream.calls.join('')).toMatch(/location: a\r\nlocation: b\r\n.*x-bin: a\r\nx-bin: b\r\n/s)
})

test.each([
  ['a line break in a value', [OK, ['x', 'a\r\nb']], 'invalid field value'],
  [
    'a connection-specific header',
    [OK, ['connection', 'close']],
    'connection is not allowed in HTTP/2',
  ],
  ['a non-numeric Content-Length', [OK, ['content-length', 'x']], 'invalid content-length'],
  ['no status', [['x', 'a']], 'invalid :status'],
] as const)(
  'a response with %s is rejected, and the reason is reported',
  async (_, fields, rule) => {
    const { request } = await start(({ id }) => [frames.head(id, fields)])
    const { stream, exchange, done } = request(GET)
    await done
    expect(stream.calls[0]).toMatch(/^HTTP\/1.1 502 /)
    expect(exchange.reason).toContain(`malformed HTTP/2 response: ${rule}`)
  },
)

test.each([
  [64, 200],
  [65, 502],
])(
  'a service that sends %i informational (1xx) responses produces the final status %i',
  async (length, status) => {
    const { request } = await start((sent) => [
      ...Array.from({ length }, () => frames.head(sent.id, [[':status', '103']])),
      ...WHOLE(sent),
    ])
    const { exchange, done } = request(GET)
    await done
    expect(exchange.response.status).toBe(status)
  },
)

test.each([
  [NGHTTP2_REFUSED_STREAM, true],
  [NGHTTP2_CANCEL, undefined],
])(
  'a stream reset with error code %i is reported with that code (request known to ' +
    'be unprocessed: %s)',
  async (code, isUnprocessed) => {
    const { request } = await start(({ id }) => [frames.reset(id, code)])
    const { exchange, done } = request(POST)
    const lost = vi.spyOn(exchange, 'lost')
    await done
    const { closeCause } = lost.mock.calls[0][0]
    expect([closeCause.code, closeCause.isUnprocessed]).toEqual([code, isUnprocessed])
  },
)

test('the service gets no flow-control credit for bytes buffered in a full tunnel', async () => {
  const piece = 'a'.repeat(16 * 1024)
  const { request, service } = await start(({ id }) => [
    frames.head(id, [OK]),
    ...Array.from({ length: 16 }, () => frames.data(id, piece)),
  ])
  const { stream, exchange, done } = request(GET)
  stream.takes = false
  await eventually(() => expect(exchange.response.byteCount).toBe(256 * 1024))
  const { id, socket } = service.requests[0] as Http2Request
  socket.write(frames.data(id, 'beyond'))
  await done
  expect(exchange.reason).toContain('DATA exceeds the flow-control window')
})

// Which requests share a connection.

const SILENT = () => []
const GRPC = 'Content-Type: application/grpc\r\n'
const CHUNKED = 'Transfer-Encoding: chunked\r\n'
const ANNOUNCED = 'Trailer: x\r\n'
const TRAILERS_FOLLOW = 'Connection: x-piko-takes-trailers, x-piko-trailers\r\n'
const get = (lines: string) => `GET / HTTP/1.1\r\nHost: a\r\n${lines}\r\n`
const post = (lines: string, body = '') => get(lines).replace('GET', 'POST') + body
const sized = (bytes: number, lines = '') =>
  post(`${lines}Content-Length: ${bytes}\r\n`, 'a'.repeat(bytes))
const field = (bytes: number) => `x: ${'a'.repeat(bytes - 1)}\r\n`
const LARGE_HEAD = get(field(4_097))
const LATE_POST = post('Content-Length: 4\r\n', 'bo')

test.each([
  ['a 4 KiB header', get(field(4_096)), true],
  ['a header over 4 KiB', LARGE_HEAD, false],
  ['a long target', GET.replace('/', '/'.repeat(4_097)), false],
  ['a head of 8 KiB', get(field(4_096) + field(3_991)), true],
  ['a longer head', get(field(4_096) + field(3_992)), false],
  ['64 headers', get(field(2).repeat(63)), true],
  ['65 headers', get(field(2).repeat(64)), false],
  ['a body of 32 KiB', sized(32_768), true],
  ['a longer body', sized(32_769), false],
  ['a delayed body', LATE_POST, false],
  ['a body without a length', post(CHUNKED), false],
  ['no trailers after its body', `${sized(4, TRAILERS_FOLLOW)}\r\n`, true],
  ['trailers after its body', `${sized(4, TRAILERS_FOLLOW)}x: 1\r\n\r\n`, false],
  ['a streaming gRPC body', post(GRPC + CHUNKED), true],
  ['announced trailers in a gRPC call', post(GRPC + CHUNKED + ANNOUNCED), false],
  ['a large gRPC head', post(GRPC + CHUNKED + field(4_097)), false],
])(
  'only small, complete requests and plain gRPC calls share an HTTP/2 connection: a ' +
    'request with %s',
  async (_, text, shares) => {
    const { connectionOf } = await start(SILENT)
    const connections = [await connectionOf(GET), await connectionOf(text), await connectionOf(GET)]
    expect(connections).toEqual([0, shares ? 0 : 1, 0])
  },
)

test('a request uses a shared HTTP/2 connection if its headers and body arrive as two frames in one socket read', async () => {
  const { request, connectionOf, service } = await start(WHOLE)
  await connectionOf(GET)
  const { exchange, done } = request(LATE_POST)
  exchange.data(Buffer.from('dy'))
  await done
  expect(service.requests[1]?.connection).toBe(0)
})

test('a dedicated connection is reused unless its last request had trailers', async () => {
  const { request, service } = await start(WHOLE)
  for (const text of [LARGE_HEAD, post(CHUNKED, '0\r\nx: 1\r\n\r\n'), LARGE_HEAD]) {
    await request(text).done
  }
  expect(service.requests.map(({ connection }) => connection)).toEqual([0, 0, 1])
})

test(
  'at the limit of 128 dedicated connections, further requests share one overflow connection',
  { tags: 'slow' },
  async () => {
    const { request, service, connectionOf } = await start(SILENT)
    await connectionOf(GET)
    for (let i = 0; i < 128; i++) request(LARGE_HEAD)
    await eventually(() => expect(service.requests.length).toBe(129))
    expect(new Set(service.requests.map(({ connection }) => connection)).size).toBe(129)
    const connections = []
    for (const text of [LARGE_HEAD, LARGE_HEAD, GET, LATE_POST]) {
      connections.push(await connectionOf(text))
    }
    expect(connections).toEqual([129, 129, 0, 0])
  },
)

test.each([
  [100, 0],
  [6_000, 1],
])(
  'a flood of small chunks retires the connection: after %d chunks, the next request ' +
    'uses connection number %d',
  async (count, next) => {
    vi.spyOn(performance, 'now').mockReturnValue(0)
    onTestFinished(() => void vi.restoreAllMocks())
    const { request, service } = await start(({ id }) => [
      frames.head(id, [OK]),
      ...Array.from({ length: count }, () => frames.data(id, 'abc')),
      frames.data(id, '', { end: true }),
    ])
    await request(GET).done
    await request(GET).done
    expect(service.requests.map(({ connection }) => connection)).toEqual([0, next])
  },
)

test('no new request body is sent on a connection whose flow-control window is exhausted by an unread body', async () => {
  const { connectionOf } = await start(SILENT)
  await connectionOf(post(GRPC + CHUNKED, `fffc\r\n${'a'.repeat(0xff_fc)}\r\n`))
  const connections = []
  for (const text of [sized(4), GET, sized(3)]) connections.push(await connectionOf(text))
  expect(connections).toEqual([1, 0, 0])
})

test("a gRPC call's announced request trailers are forwarded", async () => {
  const { request, service } = await start(SILENT)
  request(post(GRPC + CHUNKED + ANNOUNCED, '2\r\nab\r\n0\r\nx: 1\r\n\r\n'))
  const heads = () => service.frames.filter(({ type }) => type === FrameType.headers)
  await eventually(() => expect(heads().length).toBe(2))
})

test('dials for dedicated connections are queued, and skipped if the request has ended', async () => {
  const turns: StartDial[] = []
  const add = vi.fn((_, startDial) => turns.push(startDial))
  const { request, service, connectionOf } = await start(SILENT, false, { add })
  const from = (addresses: string) => get(`${field(4_097)}X-Forwarded-For: ${addresses}\r\n`)
  request(from('192.0.2.9, 192.0.2.1')).exchange.reset()
  request(from('2001:db8::1'))
  expect(add.mock.calls.map(([client]) => client)).toEqual(['192.0.2.1', '2001:db8::/64'])
  const over = vi.fn()
  turns[0](over)
  expect(over).toHaveBeenCalledOnce()
  expect(await connectionOf(GET)).toBe(0)
  turns[1](over)
  await eventually(() => expect(service.requests.length).toBe(2))
  expect([service.requests[1]?.connection, over.mock.calls.length]).toEqual([1, 2])
})

test('a shared connection drops request trailers and coalesces single-byte body chunks', async () => {
  const { request, service } = await start(SILENT)
  request(post(GRPC + CHUNKED, `${'1\r\na\r\n'.repeat(5)}0\r\nx: 1\r\n\r\n`))
  const lengths = () =>
    service.frames
      .filter(({ type }) => type === FrameType.data)
      .map(({ payload }) => payload.length)
  await eventually(() => expect(lengths()).toEqual([2, 2, 1, 0]))
  expect(service.frames.filter(({ type }) => type === FrameType.headers).length).toBe(1)
  request(post(GRPC + CHUNKED, '1\r\na\r\n'))
  await eventually(() => expect(lengths()).toEqual([2, 2, 1, 0, 1]))
})

test.each([
  ['may have been discarded', [], 1],
  ['were answered in gRPC', [['content-type', 'application/grpc']], 0],
] as const)(
  'the connection is replaced only if the service leaves uploads unread (6 MiB of bodies that %s)',
  async (_, fields, connection) => {
    const { request, service } = await start(({ id }) => [
      frames.windowUpdate(0, 32_768),
      frames.head(id, [OK, ...fields], { end: true }),
    ])
    for (let i = 0; i < 194; i++) {
      await new Promise((resolve) => request(sized(32_768)).closed.mockImplementation(resolve))
    }
    expect(service.requests.slice(-2).map((sent) => sent.connection)).toEqual([0, connection])
  },
)

test.each([
  [constants.NGHTTP2_PROTOCOL_ERROR, 100],
  [constants.NGHTTP2_ENHANCE_YOUR_CALM, 1],
])(
  'a connection is replaced once the count of RST_STREAM frames with error code %i reaches %i',
  async (code, n) => {
    const { request, service } = await start(({ id }) => [frames.reset(id, code)])
    await Promise.all(Array.from({ length: n - 1 }, async () => request(GET).done))
    await request(GET).done
    await request(GET).done
    expect(service.requests.slice(-2).map(({ connection }) => connection)).toEqual([0, 1])
  },
)

test('HTTP_1_1_REQUIRED for one request does not downgrade other gRPC calls to HTTP/1.1', async () => {
  const { request, service, connectionOf } = await start((sent) =>
    sent.id === 1 ? [frames.reset(sent.id, NGHTTP2_HTTP_1_1_REQUIRED)] : WHOLE(sent),
  )
  await connectionOf(GET)
  await service.ping()
  const { exchange, done } = request(sized(5, GRPC))
  await done
  expect([exchange.response.status, service.requests[1]?.connection]).toEqual([200, 0])
})

test('a reset of an established connection is not reported as a client certificate error', async () => {
  const { request, service } = await start(SILENT, true)
  const { stream, done } = request(POST)
  await eventually(() => expect(service.requests.length).toBe(1))
  await service.ping()
  service.requests[0]?.socket.resetAndDestroy()
  await done
  expect(stream.calls).toEqual([expect.stringMatching(/^HTTP\/1.1 502 /), 'end'])
})
