import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { acceptFake } from '../../../test/support/fake-http1-port.ts'
import { FakeSocket, settled } from '../../../test/support/fake-socket.ts'
import {
  FakePort,
  type FakeUpstream,
  fakeUpstream,
  routeTo,
} from '../../../test/support/fake-upstream.ts'
import { type EdgeRequest, readEdgeRequest } from '../edge/edge-request.ts'
import type { Http1Request } from '../../net/edge/http1-request.ts'
import { type SlowBodyLimit, SlowBodies } from '../edge/slow-bodies.ts'
import { HttpExchange } from './http-exchange.ts'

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

/** A client that sent `request`, and the exchange that carries it to the upstreams. */
async function exchanged(request: string, ...picks: (FakeUpstream | undefined)[]) {
  const [upstream = fakeUpstream()] = picks
  const port = new FakePort(...(picks.length > 0 ? picks : [upstream]))
  const client = new FakeSocket()
  const exceeded: SlowBodyLimit[] = []
  const slowBodies = new SlowBodies({
    idleMs: 1_000,
    minRate: 0,
    exceeded: (limit) => exceeded.push(limit),
  })
  const exchanges: HttpExchange[] = []
  const take = (asked: Http1Request): void => {
    const { body, response } = asked
    const exchange = new HttpExchange(
      { body, response },
      {
        shared: port,
        request: readEdgeRequest(asked.head, { fieldsMax: 100 }) as EdgeRequest,
        timeoutMs: TIMEOUT_MS,
        release: () => {},
      },
      {
        isUpgrade: false,
        headBytesMax: 16_384,
        slowBodies,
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
    slowBodies,
    exceeded,
    exchange: exchanges[0] as HttpExchange,
    /** The upstream sends something, and it is passed on. */
    send: async (text: string) => {
      upstream.stream.send(text)
      await settled()
    },
  }
}

const GET = 'GET / HTTP/1.1\r\nHost: e\r\n\r\n'
const POST = 'POST / HTTP/1.1\r\nHost: e\r\nContent-Length: 10\r\n\r\n'
const CHUNKED = 'POST / HTTP/1.1\r\nHost: e\r\nTransfer-Encoding: chunked\r\n\r\n'

describe('response', () => {
  test('HttpExchange: a response goes to the client, and the next request may begin', async () => {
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

  test('HttpExchange: a head whose body takes long leaves without it', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 2\r\n\r\n`)
    expect(client.sent).toContain('200 OK')
    expect(client.sent).toMatch(/\r\n\r\n$/)
  })

  test('HttpExchange: a response in bytes of one leaves whole', async () => {
    const { client, send } = await exchanged(GET)
    for (const byte of `${OK}Content-Length: 4\r\n\r\nbody`) await send(byte)
    expect(client.sent).toMatch(/\r\n\r\nbody$/)
  })

  test('HttpExchange: trailers behind a chunked body reach the client', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Transfer-Encoding: chunked\r\nTrailer: sum\r\n\r\n2\r\nhi\r\n`)
    await send('0\r\nsum: 7\r\n\r\n')
    expect(client.sent).toContain('Trailer: sum')
    expect(client.sent).toMatch(/0\r\nsum: 7\r\n\r\n$/)
  })

  test('HttpExchange: the announcement of trailers that cannot be sent is dropped', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Trailer: sum\r\nContent-Length: 2\r\n\r\nhi`)
    expect(client.sent).not.toContain('Trailer')
  })

  test('HttpExchange: the response to HEAD has no body, whatever its length says', async () => {
    const { port, client, upstream, send } = await exchanged('HEAD / HTTP/1.1\r\nHost: e\r\n\r\n')
    await send(`${OK}Content-Length: 1000\r\n\r\n`)
    expect(client.sent).toContain('Content-Length: 1000')
    expect(upstream.stream.calls).toEqual(['end'])
    expect(port.outcomes).toMatchObject([{ status: 200, responseBytes: 0, reason: undefined }])
  })

  test('HttpExchange: a 304 has no body, whatever its length says', async () => {
    const { port, client, send } = await exchanged(GET)
    await send('HTTP/1.1 304 Not Modified\r\nContent-Length: 1000\r\n\r\n')
    expect(client.sent).toContain('304 Not Modified')
    expect(port.outcomes).toMatchObject([{ status: 304, responseBytes: 0, reason: undefined }])
  })

  test('HttpExchange: bytes behind the response reset the stream, not the response', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send(`${OK}Content-Length: 2\r\n\r\nhiHTTP/1.1 200 OK\r\n\r\n`)
    expect(client.sent).toMatch(/\r\n\r\nhi$/)
    expect(upstream.stream.calls).toEqual(['end', 'reset'])
    expect(port.outcomes).toMatchObject([{ status: 200, reason: undefined }])
  })

  test('HttpExchange: large pieces are passed on as they come', async () => {
    const { client, send } = await exchanged(GET)
    const large = 'x'.repeat(5_000)
    await send(`${OK}Content-Length: 10000\r\n\r\n${large}`)
    expect(client.sent).toMatch(/x{5000}$/)
    await send(large)
    expect(client.sent).toMatch(/x{10000}$/)
  })
})

describe('informational responses', () => {
  test('HttpExchange: a 103 is passed on, and begins no response', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n')
    expect(client.sent).toBe('HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n')
    upstream.stream.fail('reset')
    await settled()
    expect(client.sent).toContain('HTTP/1.1 502')
    expect(port.outcomes).toMatchObject([{ status: 502 }])
  })

  test('HttpExchange: HTTP/1.0 knows no informational response', async () => {
    const { client, send } = await exchanged('GET / HTTP/1.0\r\nHost: e\r\n\r\n')
    await send('HTTP/1.1 103 Early Hints\r\n\r\n')
    expect(client.sent).toBe('')
  })

  test('HttpExchange: the 100 of the upstream is the client’s', async () => {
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

  test('HttpExchange: a response in the place of the 100 closes the connection', async () => {
    const expecting = POST.replace('\r\n\r\n', '\r\nExpect: 100-continue\r\n\r\n')
    const { client, send } = await exchanged(expecting)
    await send('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')
    expect(client.sent).toContain('Connection: close')
  })
})

describe('responses that break off', () => {
  test('HttpExchange: a truncated response never ends cleanly', async () => {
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

  test('HttpExchange: HTTP/1.0 cannot take a truncated response for a whole one', async () => {
    const { client, upstream, send } = await exchanged('GET / HTTP/1.0\r\nHost: e\r\n\r\n')
    await send(`${OK}Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n`)
    upstream.stream.fail('reset')
    expect(client.isReset).toBe(true)
  })

  test('HttpExchange: a body until its end is whole with the end of the stream', async () => {
    const { client, upstream, send, port } = await exchanged(GET)
    await send(`${OK}\r\nhello`)
    upstream.stream.sendEnd()
    await settled()
    expect(client.sent).toMatch(/5\r\nhello\r\n0\r\n\r\n$/)
    expect(port.outcomes).toMatchObject([{ status: 200, reason: undefined }])
  })

  test('HttpExchange: bytes that are no HTTP are a 502, and reset the stream', async () => {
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

  test('HttpExchange: a stream that ends before a response is a 502', async () => {
    const { client, upstream } = await exchanged(GET)
    upstream.stream.sendEnd()
    await settled()
    expect(client.sent).toContain('HTTP/1.1 502')
  })

  test('HttpExchange: a malformed chunk in a response breaks it off', async () => {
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

describe('time', () => {
  test('HttpExchange: no response in time is a 504', async () => {
    const { client, upstream } = await exchanged(GET)
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(client.sent).toContain('HTTP/1.1 504')
    expect(client.sent).toContain('upstream timeout')
    expect(upstream.stream.calls).toEqual(['reset'])
  })

  test('HttpExchange: the time runs until a head is whole', async () => {
    const { client, send } = await exchanged(GET)
    await send('HTTP/1.1 200 OK\r\nA: ')
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(client.sent).toContain('HTTP/1.1 504')
  })

  test('HttpExchange: a response that has begun has no limit', async () => {
    const { client, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 4\r\n\r\nbo`)
    vi.advanceTimersByTime(10 * TIMEOUT_MS)
    await send('dy')
    expect(client.sent).toMatch(/body$/)
  })

  test('HttpExchange: a client that pauses in its body is to blame, not the upstream', async () => {
    const { client, exceeded } = await exchanged(`${POST}01`)
    vi.advanceTimersByTime(TIMEOUT_MS + 200)
    await settled()
    expect(exceeded).toEqual(['read_timeout'])
    expect(client.sent).toContain('HTTP/1.1 408')
  })

  test('HttpExchange: each piece of a body gives the upstream its time anew', async () => {
    const { client } = await exchanged(POST)
    for (let i = 0; i < 9; i++) {
      vi.advanceTimersByTime(TIMEOUT_MS - 200)
      client.receive('x')
      await settled()
    }
    expect(client.sent).toBe('')
  })

  test('HttpExchange: a body that waits for its upstream is never too slow', async () => {
    const { client, upstream, slowBodies, exceeded } = await exchanged(POST)
    upstream.stream.hasRoom = false
    client.receive('01')
    await settled()
    slowBodies.tick(performance.now() + 60_000)
    expect(exceeded).toEqual([])
    upstream.stream.drained()
    slowBodies.tick(performance.now() + 120_000)
    expect(exceeded).toEqual(['read_timeout'])
  })
})

describe('clients that leave', () => {
  test('HttpExchange: before the head the stream is reset and the request is a 499', async () => {
    const { port, client, upstream } = await exchanged(GET)
    client.destroy()
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 499, reason: 'client closed' }])
  })

  test('HttpExchange: behind the head, the stream is reset and the status stays', async () => {
    const { port, client, upstream, send } = await exchanged(GET)
    await send(`${OK}Content-Length: 4\r\n\r\nbo`)
    client.destroy()
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 200, reason: 'client closed' }])
  })

  test('HttpExchange: bytes that come behind the client’s end are dropped', async () => {
    const { client, exchange, upstream } = await exchanged(GET)
    client.destroy()
    await settled()
    exchange.data(Buffer.from(`${OK}\r\n`))
    exchange.end()
    expect(upstream.stream.consumedBytes).toBe(0)
  })
})

test('HttpExchange: a slow reader returns no credit until its socket took the bytes', async () => {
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

describe('upload', () => {
  test('HttpExchange: a body goes up as the client frames it', async () => {
    const length = await exchanged(`${POST}01234`)
    length.client.receive('56789')
    await settled()
    expect(length.upstream.stream.written).toBe(`${HEAD}0123456789`)
    const chunked = await exchanged(`${CHUNKED}3\r\nabc\r\n0\r\nsum: 7\r\n\r\n`)
    expect(chunked.upstream.stream.written).toBe(`${HEAD}3\r\nabc\r\n0\r\nsum: 7\r\n\r\n`)
  })

  test('HttpExchange: a body waits while the stream is full', async () => {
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

  test('HttpExchange: a response before the end of the body resets the stream', async () => {
    const { client, upstream, send, port } = await exchanged(`${POST}01`)
    await send('HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n')
    expect(client.sent).toContain('HTTP/1.1 413')
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.outcomes).toMatchObject([{ status: 413, requestBytes: 2, reason: undefined }])
    // The rest is read and dropped for a while.
    client.receive('2')
    await settled()
    expect(client.destroyed).toBe(false)
    vi.advanceTimersByTime(5_000)
    expect(client.destroyed).toBe(true)
  })

  test('HttpExchange: a body that is not whole when the response is gets to its end', async () => {
    const { client, send } = await exchanged(`${POST}01`)
    await send('HTTP/1.1 413 Content Too Large\r\nContent-Length: 0\r\n\r\n')
    client.receive('23456789')
    await settled()
    vi.advanceTimersByTime(5_000)
    expect(client.destroyed).toBe(false)
  })

  test('HttpExchange: a body that was kept goes to the next upstream from its start', async () => {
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

  test('HttpExchange: nothing of a body is read while no upstream has the request', async () => {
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

  test('HttpExchange: a body that is too large to keep is not sent again', async () => {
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

  test('HttpExchange: a malformed rest of the request ends it', async () => {
    const { client, upstream, exchange } = await exchanged(`${CHUNKED}3\r\nabc\r\n`)
    exchange.reply({ status: 400, error: 'malformed chunk', kind: 'request' })
    await settled()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(client.sent).toContain('HTTP/1.1 400')
    expect(client.sent).toContain('Connection: close')
  })
})
