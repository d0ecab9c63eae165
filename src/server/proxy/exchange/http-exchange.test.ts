import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { acceptFake } from '#test/support/fakes/fake-http1-port.ts'
import { FakeSocket, settled } from '#test/support/fakes/fake-socket.ts'
import {
  FakePort,
  type FakeUpstream,
  fakeUpstream,
  routeTo,
} from '#test/support/fakes/fake-upstream.ts'
import { type EdgeRequest, readEdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { Http1Request } from '#io/net/edge/http1-request.ts'
import { type SlowBodyLimit, SlowBodyMonitor } from '../../ingress/edge/slow-body-monitor.ts'
import { BufferBudget } from '#io/mux/buffer-budget.ts'
import { HttpExchange } from './http-exchange.ts'
import { MemoryAdmission } from './memory-admission.ts'

const TIMEOUT_MS = 10_000
const HEAD = 'the head\r\n\r\n'
const OK = 'HTTP/1.1 200 OK\r\n'

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
  })
})

afterEach(() => {
  vi.useRealTimers()
})

/** Sets up a client that has sent `request`, and the exchange that proxies it. */
async function exchanged(request: string, ...picks: (FakeUpstream | undefined)[]) {
  const [upstream = fakeUpstream()] = picks
  const port = new FakePort(...(picks.length > 0 ? picks : [upstream]))
  const client = new FakeSocket()
  const exceeded: SlowBodyLimit[] = []
  const budget = new BufferBudget()
  const slowBodyMonitor = new SlowBodyMonitor({
    idleMs: 1_000,
    minRate: 0,
    onExceeded: (limit) => exceeded.push(limit),
  })
  const exchanges: HttpExchange[] = []
  const take = (asked: Http1Request): void => {
    const { body, response } = asked
    const exchange = new HttpExchange(
      { body, response },
      {
        sharedState: port,
        request: readEdgeRequest(asked.head, { headersMax: 100 }) as EdgeRequest,
        timeoutMs: TIMEOUT_MS,
        release: () => {},
      },
      {
        isUpgrade: false,
        headBytesMax: 16_384,
        slowBodyMonitor,
        budget,
        admission: new MemoryAdmission(budget, () => {}),
      },
    )
    asked.begin(exchange)
    exchanges.push(exchange)
    exchange.start(routeTo(HEAD))
  }
  acceptFake(client, { request: take })
  onTestFinished(() => void client.destroy())
  client.receive(request)
  await settled()
  return {
    port,
    client,
    upstream,
    slowBodyMonitor,
    exceeded,
    exchange: exchanges[0] as HttpExchange,
    /** Sends data from the upstream and waits until it is forwarded. */
    send: async (text: string) => {
      upstream.stream.send(text)
      await settled()
    },
  }
}

const GET = 'GET / HTTP/1.1\r\nHost: e\r\n\r\n'
const POST = 'POST / HTTP/1.1\r\nHost: e\r\nContent-Length: 10\r\n\r\n'
const CHUNKED = 'POST / HTTP/1.1\r\nHost: e\r\nTransfer-Encoding: chunked\r\n\r\n'

describe('response forwarding', () => {
  test('HttpExchange: forwards the response to the client and completes the exchange', async () => {
    const { port, client, upstream, send } = await exchanged(GET)
    expect(upstream.stream.written).toBe(HEAD)
    await send(`${OK}Content-Length: 2\r\nA: b\r\n\r\nhi`)
    expect(client.sent).toContain('HTTP/1.1 200 OK\r\nContent-Length: 2\r\nA: b\r\n')
    expect(client.sent).toMatch(/\r\n\r\nhi$/)
    expect(upstream.stream.calls).toEqual(['end'])
    expect(port.outcomes).toMatchObject([
      { status: 200, attempts: 1, responseBytes: 2, requestBytes: 0, reason: undefined },
    ])
  })

  test('HttpExchange: sends the head without waiting for a slow body', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 2\r\n\r\n`)
    expect(client.sent).toContain('200 OK')
    expect(client.sent).toMatch(/\r\n\r\n$/)
  })

  test('HttpExchange: forwards a response that arrives one byte at a time', async () => {
    const { client, send } = await exchanged(GET)
    for (const byte of `${OK}Content-Length: 4\r\n\r\nbody`) await send(byte)
    expect(client.sent).toMatch(/\r\n\r\nbody$/)
  })

  test('HttpExchange: forwards trailers after a chunked body', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Transfer-Encoding: chunked\r\nTrailer: sum\r\n\r\n2\r\nhi\r\n`)
    await send('0\r\nsum: 7\r\n\r\n')
    expect(client.sent).toContain('Trailer: sum')
    expect(client.sent).toMatch(/0\r\nsum: 7\r\n\r\n$/)
  })

  test('HttpExchange: drops the Trailer header if trailers cannot be sent', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Trailer: sum\r\nContent-Length: 2\r\n\r\nhi`)
    expect(client.sent).not.toContain('Trailer')
  })

  test('HttpExchange: a response to HEAD has no body, regardless of Content-Length', async () => {
    const { port, client, upstream, send } = await exchanged('HEAD / HTTP/1.1\r\nHost: e\r\n\r\n')
    await send(`${OK}Content-Length: 1000\r\n\r\n`)
    expect(client.sent).toContain('Content-Length: 1000')
    expect(upstream.stream.calls).toEqual(['end'])
    expect(port.outcomes).toMatchObject([{ status: 200, responseBytes: 0, reason: undefined }])
  })

  test('HttpExchange: a 304 has no body, regardless of Content-Length', async () => {
    const { port, client, send } = await exchanged(GET)
    await send('HTTP/1.1 304 Not Modified\r\nContent-Length: 1000\r\n\r\n')
    expect(client.sent).toContain('304 Not Modified')
    expect(port.outcomes).toMatchObject([{ status: 304, responseBytes: 0, reason: undefined }])
  })

  test('HttpExchange: extra bytes after the response reset the stream but leave the response intact', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send(`${OK}Content-Length: 2\r\n\r\nhiHTTP/1.1 200 OK\r\n\r\n`)
    expect(client.sent).toMatch(/\r\n\r\nhi$/)
    expect(upstream.stream.calls).toEqual(['end', 'reset'])
    expect(port.outcomes).toMatchObject([{ status: 200, reason: undefined }])
  })

  test('HttpExchange: streams large chunks as they arrive', async () => {
    const { client, send } = await exchanged(GET)
    const large = 'x'.repeat(5_000)
    await send(`${OK}Content-Length: 10000\r\n\r\n${large}`)
    expect(client.sent).toMatch(/x{5000}$/)
    await send(large)
    expect(client.sent).toMatch(/x{10000}$/)
  })
})

describe('informational responses', () => {
  test('HttpExchange: forwards a 103 without treating it as the final response', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n')
    expect(client.sent).toBe('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n')
    upstream.stream.fail('reset')
    await settled()
    expect(client.sent).toContain('HTTP/1.1 502')
    expect(port.outcomes).toMatchObject([{ status: 502 }])
  })

  test('HttpExchange: does not send 1xx responses to HTTP/1.0 clients', async () => {
    const { client, send } = await exchanged('GET / HTTP/1.0\r\nHost: e\r\n\r\n')
    await send('HTTP/1.1 103 Early Hints\r\n\r\n')
    expect(client.sent).toBe('')
  })

  test("HttpExchange: forwards the upstream's 100 Continue to the client", async () => {
    const expecting = POST.replace('\r\n\r\n', '\r\nExpect: 100-continue\r\n\r\n')
    const { client, upstream, send } = await exchanged(expecting)
    expect(client.sent).toBe('')
    await send('HTTP/1.1 100 Continue\r\n\r\n')
    expect(client.sent).toBe('HTTP/1.1 100 Continue\r\n\r\n')
    client.receive('0123456789')
    await settled()
    expect(upstream.stream.written).toBe(`${HEAD}0123456789`)
    await send(`${OK}Content-Length: 0\r\n\r\n`)
    expect(client.sent).toContain('Connection: keep-alive')
  })

  test('HttpExchange: a final response instead of 100 Continue closes the connection', async () => {
    const expecting = POST.replace('\r\n\r\n', '\r\nExpect: 100-continue\r\n\r\n')
    const { client, send } = await exchanged(expecting)
    await send('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')
    expect(client.sent).toContain('Connection: close')
  })
})

describe('truncated responses', () => {
  test.each([
    ['reads on', ({ client }) => client.readOn(), true],
    ['never reads', () => vi.advanceTimersByTime(10_000), false],
    ['loses its access', ({ exchange }) => exchange.abort({ status: 403 }), false],
  ])('HttpExchange: the abort waits for a slow client that %s', async (_, step, hasAll) => {
    const scene = await exchanged(GET)
    const { client, upstream, send } = scene
    client.stopReading()
    await send(`${OK}Content-Length: 10\r\n\r\n`)
    await send('half')
    upstream.stream.sendEnd()
    await settled()
    expect(client.destroyed).toBe(false)
    step(scene)
    await settled()
    expect([client.destroyed, client.sent.endsWith('half')]).toEqual([true, hasAll])
  })

  test('HttpExchange: a truncated response is never presented to the client as complete', async () => {
    const framings = ['Content-Length: 10\r\n', 'Transfer-Encoding: chunked\r\n']
    for (const framing of framings) {
      const { client, upstream, send, port } = await exchanged(GET)
      await send(`${OK}${framing}\r\n5\r\nhi`)
      upstream.stream.sendEnd()
      await settled()
      expect(client.destroyed).toBe(true)
      expect(client.hasEnded).toBe(false)
      expect(client.sent).not.toMatch(/\r\n0\r\n\r\n$/)
      expect(port.outcomes).toMatchObject([
        {
          status: 200,
          reason: expect.stringContaining('upstream broke off: the service closed the connection'),
        },
      ])
    }
  })

  test('HttpExchange: an HTTP/1.0 client cannot mistake a truncated response for a complete one', async () => {
    const { client, upstream, send } = await exchanged('GET / HTTP/1.0\r\nHost: e\r\n\r\n')
    await send(`${OK}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n`)
    upstream.stream.fail('reset')
    expect(client.isReset).toBe(true)
  })

  test('HttpExchange: a close-delimited body is complete when the stream ends', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send(`${OK}\r\nhello`)
    upstream.stream.sendEnd()
    await settled()
    expect(client.sent).toMatch(/5\r\nhello\r\n0\r\n\r\n$/)
    expect(port.outcomes).toMatchObject([{ status: 200, reason: undefined }])
  })

  test('HttpExchange: a non-HTTP response yields a 502 and resets the stream', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send('SSH-2.0-server\r\n\r\n')
    expect(client.sent).toContain('HTTP/1.1 502')
    expect(client.sent).toContain('upstream unreachable')
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([
      {
        status: 502,
        reason: expect.stringContaining('upstream unreachable: the response is malformed'),
      },
    ])
  })

  test('HttpExchange: returns 502 if the stream ends before a response', async () => {
    const { client, upstream } = await exchanged(GET)
    upstream.stream.sendEnd()
    await settled()
    expect(client.sent).toContain('HTTP/1.1 502')
  })

  test('HttpExchange: a malformed chunk aborts the response', async () => {
    const { client, send, port } = await exchanged(GET)
    await send(`${OK}Transfer-Encoding: chunked\r\n\r\n2\r\nhi\r\nzz\r\n`)
    expect(client.destroyed).toBe(true)
    expect(port.outcomes).toMatchObject([
      {
        status: 200,
        reason: expect.stringContaining('upstream broke off: the response is malformed'),
      },
    ])
  })
})

describe('timeouts', () => {
  test('HttpExchange: returns 504 if the response times out', async () => {
    const { client, upstream } = await exchanged(GET)
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(client.sent).toContain('HTTP/1.1 504')
    expect(client.sent).toContain('upstream timeout')
    expect(upstream.stream.calls).toEqual(['reset'])
  })

  test('HttpExchange: the response timeout runs until the response head is complete', async () => {
    const { client, send } = await exchanged(GET)
    await send('HTTP/1.1 200 OK\r\nA: ')
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(client.sent).toContain('HTTP/1.1 504')
  })

  test('HttpExchange: the response timeout no longer applies once the response has started', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 4\r\n\r\nbo`)
    vi.advanceTimersByTime(10 * TIMEOUT_MS)
    await send('dy')
    expect(client.sent).toMatch(/body$/)
  })

  test('HttpExchange: a stalled request body is a client timeout, not an upstream timeout', async () => {
    const { client, exceeded } = await exchanged(`${POST}01`)
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(exceeded).toEqual(['read_timeout'])
    expect(client.sent).toContain('HTTP/1.1 408')
  })

  test('HttpExchange: each request body chunk restarts the upstream timeout', async () => {
    const { client } = await exchanged(POST)
    for (let i = 0; i < 9; i++) {
      vi.advanceTimersByTime(TIMEOUT_MS - 200)
      client.receive('x')
      await settled()
    }
    expect(client.sent).toBe('')
  })

  test('HttpExchange: the response timeout restarts while the upstream consumes a body that was sent', async () => {
    const { client, upstream } = await exchanged(`${POST}0123456789`)
    for (let i = 0; i < 3; i++) {
      vi.advanceTimersByTime(TIMEOUT_MS - 200)
      upstream.stream.onCredit()
    }
    await settled()
    expect(client.sent).toBe('')
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(client.sent).toContain('HTTP/1.1 504')
  })

  test('HttpExchange: a request body slowed by upstream backpressure does not trigger the slow-body timeout', async () => {
    const { client, upstream, slowBodyMonitor, exceeded } = await exchanged(POST)
    upstream.stream.hasRoom = false
    client.receive('01')
    await settled()
    slowBodyMonitor.tick(performance.now() + 60_000)
    expect(exceeded).toEqual([])
    upstream.stream.drained()
    slowBodyMonitor.tick(performance.now() + 120_000)
    expect(exceeded).toEqual(['read_timeout'])
  })
})

describe('client disconnects', () => {
  test('HttpExchange: a client disconnect before the response head resets the stream and logs 499', async () => {
    const { port, client, upstream } = await exchanged(GET)
    client.destroy()
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 499, reason: 'client closed' }])
  })

  test("HttpExchange: a client disconnect after the response head resets the stream and logs the upstream's status code", async () => {
    const { port, client, upstream, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 4\r\n\r\nbo`)
    client.destroy()
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 200, reason: 'client closed' }])
  })

  test('HttpExchange: drops data that arrives after the client has disconnected', async () => {
    const { client, exchange, upstream } = await exchanged(GET)
    client.destroy()
    await settled()
    exchange.data(Buffer.from(`${OK}\r\n`))
    exchange.end()
    expect(upstream.stream.consumedBytes).toBe(0)
  })
})

test("HttpExchange: withholds flow control credit until a slow client's socket accepts the data", async () => {
  const { client, upstream, send } = await exchanged(GET)
  client.stopReading()
  const head = `${OK}Content-Length: 200000\r\n\r\n`
  await send(head + 'x'.repeat(50_000))
  expect(upstream.stream.consumedBytes).toBe(0)
  await send('x'.repeat(50_000))
  expect(upstream.stream.consumedBytes).toBe(0)
  client.readOn()
  await settled()
  expect(upstream.stream.consumedBytes).toBe(head.length + 100_000)
})

describe('request body forwarding', () => {
  test("HttpExchange: forwards the request body with the client's framing", async () => {
    const length = await exchanged(`${POST}01234`)
    length.client.receive('56789')
    await settled()
    expect(length.upstream.stream.written).toBe(`${HEAD}0123456789`)
    const chunked = await exchanged(`${CHUNKED}3\r\nabc\r\n0\r\nsum: 7\r\n\r\n`)
    expect(chunked.upstream.stream.written).toBe(`${HEAD}3\r\nabc\r\n0\r\nsum: 7\r\n\r\n`)
  })

  test('HttpExchange: pauses the body while the stream applies backpressure', async () => {
    const { client, upstream } = await exchanged(POST)
    upstream.stream.hasRoom = false
    client.receive('01')
    await settled()
    client.receive('23')
    await settled()
    expect(upstream.stream.written).toBe(`${HEAD}01`)
    upstream.stream.drained()
    await settled()
    expect(upstream.stream.written).toBe(`${HEAD}0123`)
  })

  test('HttpExchange: a response that completes before the upload resets the stream', async () => {
    const { client, upstream, send, port } = await exchanged(`${POST}01`)
    await send('HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n')
    expect(client.sent).toContain('HTTP/1.1 413')
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 413, requestBytes: 2, reason: undefined }])
    // The rest of the body is read and discarded for a while.
    client.receive('2')
    await settled()
    expect(client.destroyed).toBe(false)
    vi.advanceTimersByTime(5_000)
    expect(client.destroyed).toBe(true)
  })

  test('HttpExchange: reads the rest of the request body after an early response', async () => {
    const { client, upstream, send } = await exchanged(POST)
    upstream.stream.hasRoom = false
    client.receive('01')
    await settled()
    expect(client.isPaused()).toBe(true)
    await send('HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n')
    expect(client.isPaused()).toBe(false)
    client.receive('23456789')
    await settled()
    vi.advanceTimersByTime(5_000)
    expect(client.destroyed).toBe(false)
  })

  test('HttpExchange: replays a buffered body to the next upstream from the start', async () => {
    const [first, second] = [fakeUpstream(), fakeUpstream()]
    const { client, port } = await exchanged(`${POST}0123`, first, second)
    expect(first.stream.written).toBe(`${HEAD}0123`)
    first.stream.fail('refused')
    client.receive('456789')
    await settled()
    expect(second.stream.written).toBe(`${HEAD}0123456789`)
    second.stream.send(`${OK}Content-Length: 0\r\n\r\n`)
    await settled()
    expect(port.outcomes).toMatchObject([{ status: 200, attempts: 2, requestBytes: 10 }])
  })

  test('HttpExchange: does not read the request body until an upstream is selected', async () => {
    const [first, second] = [fakeUpstream(), fakeUpstream()]
    const { client, port } = await exchanged(`${POST}0123`, first, undefined)
    first.stream.fail('refused')
    client.receive('456789')
    await settled()
    port.appear(second)
    expect(second.stream.written).toBe(`${HEAD}0123`)
    await settled()
    expect(second.stream.written).toBe(`${HEAD}0123456789`)
  })

  test('HttpExchange: does not retry a request whose body is too large to buffer', async () => {
    const [first, second] = [fakeUpstream(), fakeUpstream()]
    const head = POST.replace('10\r\n', '100000\r\n')
    const { client, port } = await exchanged(head, first, second)
    for (let i = 0; i < 10; i++) client.receive('x'.repeat(10_000))
    await settled()
    first.stream.fail('refused')
    await settled()
    expect(second.streams).toEqual([])
    expect(port.outcomes).toMatchObject([
      { status: 502, reason: expect.stringContaining('upstream unreachable: ') },
    ])
  })

  test('HttpExchange: a malformed request body aborts the request', async () => {
    const { client, upstream, exchange } = await exchanged(`${CHUNKED}3\r\nabc\r\n`)
    exchange.reply({ status: 400, error: 'malformed chunk', kind: 'request' })
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(client.sent).toContain('HTTP/1.1 400')
    expect(client.sent).toContain('Connection: close')
  })
})
