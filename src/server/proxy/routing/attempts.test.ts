import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import {
  FakePort,
  type FakeUpstream,
  fakeUpstream,
  HOLD_MS,
  routeTo,
} from '#test/support/fakes/fake-upstream.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import type { LocalReply } from '#io/net/http/local-reply.ts'
import type { YamuxErrorCode } from '#core/yamux/errors.ts'
import { PinnedConnection, PinnedRequest } from '../../base/upstreams/connection-pin.ts'
import { BandwidthLimiter } from '../../base/upstreams/bandwidth-limiter.ts'
import { Attempts, type Route } from './attempts.ts'
import type { ClientExchange } from './client-exchange.ts'

const OK = { minorVersion: 1, status: 200, reason: 'OK', headers: [] } as const

const TIMEOUT_MS = 10_000
const HEAD = 'GET / HTTP/1.1\r\nHost: e\r\n\r\n'

beforeEach(() => {
  vi.useFakeTimers({
    toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'],
  })
})

afterEach(() => {
  vi.useRealTimers()
})

/** An exchange that writes only the head, and records its calls. */
class RecordingExchange implements ClientExchange {
  readonly attempts: Attempts
  readonly calls: string[] = []
  readonly replies: LocalReply[] = []
  canRewind = true
  status = 0
  readonly responseHeaders = []
  readonly requestBytes = 0
  readonly responseBytes = 0

  constructor(port: FakePort, { method = 'GET', timeoutMs = TIMEOUT_MS } = {}) {
    const request = {
      protocol: 'HTTP/1.1' as const,
      method,
      target: '/',
      host: 'e',
      endpointId: 'e',
    }
    this.attempts = new Attempts(this, {
      sharedState: port,
      request: { ...request, isRoutedByHost: true, kind: 'http', body: 'none', headers: [] },
      timeoutMs,
      release: () => this.calls.push('release'),
    })
  }

  begin: ClientExchange['begin'] = (stream, head) => void stream.write(Buffer.from(head, 'latin1'))
  rewind = (): boolean => this.canRewind
  expired = (): void => {
    this.calls.push('expired')
    this.attempts.reply({ status: 504, error: 'upstream timeout', kind: 'gateway' })
  }
  sendReply = (reply: LocalReply): void => {
    this.status = reply.status
    this.replies.push(reply)
  }
  abortResponse = (): void => void this.calls.push('broken off')
  data = (): void => this.attempts.received()
  end = (): void => {}
  drain = (): void => {}
  reset: ClientExchange['reset'] = (error) => this.attempts.failed(error)
}

// A client's socket can be destroyed before its request is routed, and emit `close` afterwards.
test.each([
  ['start', (attempts) => attempts.start(routeTo(HEAD))],
  ['onResponseHead', (attempts) => attempts.onResponseHead(OK)],
  ['onDone', (attempts) => attempts.onDone()],
])('Attempts: a closed request is reported and released once, despite a late %s', (_, step) => {
  const upstream = fakeUpstream()
  const port = new FakePort(upstream)
  const { attempts, calls } = new RecordingExchange(port)
  attempts.close()
  step(attempts)
  attempts.close()
  expect([port.outcomes.length, calls, upstream.streams]).toEqual([1, ['release'], []])
})

/** Starts a request on the first of the upstreams. */
function started(
  picks: readonly (FakeUpstream | undefined)[],
  options: { method?: string; timeoutMs?: number } = {},
  route: Partial<Route> = {},
) {
  const port = new FakePort(...picks)
  const exchange = new RecordingExchange(port, options)
  exchange.attempts.start(routeTo(HEAD, route))
  return { port, exchange, attempts: exchange.attempts }
}

/** Creates several fake upstreams. */
function several(count: number): FakeUpstream[] {
  return Array.from({ length: count }, () => fakeUpstream())
}

test('Attempts: sends a request to the first upstream that can open a stream', () => {
  const [full, free] = [fakeUpstream(), fakeUpstream()]
  full.canOpenStream = false
  const { port, attempts } = started([full, full, free])
  expect(free.stream.written).toBe(HEAD)
  expect(port.requestCount).toBe(1)
  attempts.close()
  expect(port.outcomes).toMatchObject([{ attempts: 1 }])
})

test('Attempts: gives up after a bounded number of upstreams that cannot open a stream', () => {
  const full = fakeUpstream()
  full.canOpenStream = false
  const { port, exchange } = started([full])
  expect(port.healthyOnly.length).toBeLessThan(20)
  expect(exchange.replies).toMatchObject([{ status: 502, error: 'no available upstreams' }])
})

test('Attempts: a request that times out before the agent could take it gets a 503', () => {
  const upstream = fakeUpstream()
  const { exchange } = started([upstream])
  upstream.stream.overdue = 'unsent'
  vi.advanceTimersByTime(2 * TIMEOUT_MS)
  expect(exchange.replies).toMatchObject([{ status: 503, error: 'the agent is overloaded' }])
})

test('Attempts: charges request bytes to the bandwidth limit', () => {
  const rate = new BandwidthLimiter(10)
  const upstream = fakeUpstream()
  started([upstream], {}, { rate })
  expect(upstream.stream.written).toBe(HEAD)
  expect(rate.isInDebt).toBe(true)
})

test('Attempts: returns 502 immediately if the endpoint has not had an upstream recently', () => {
  const { port, exchange, attempts } = started([undefined])
  expect(exchange.replies).toMatchObject([{ status: 502, error: 'no available upstreams' }])
  attempts.close()
  expect(port.outcomes).toMatchObject([
    { status: 502, attempts: 0, reason: 'no available upstreams' },
  ])
})

describe('retries of unprocessed or idempotent requests', () => {
  const CASES: [method: string, code: YamuxErrorCode, isSentAgain: boolean][] = [
    ['GET', 'reset', true],
    ['PUT', 'session-lost', true],
    ['POST', 'refused', true],
    ['POST', 'declined', true],
    ['POST', 'reset', false],
    ['PATCH', 'session-lost', false],
  ]
  test.each(CASES)(
    'Attempts: for a %s request that fails with the stream error %s, the retry decision is %s',
    (method, code, isSentAgain) => {
      const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
      const { exchange } = started([first, second], { method })
      first.stream.fail(code)
      expect(second.streams.length).toBe(isSentAgain ? 1 : 0)
      expect(exchange.replies.length).toBe(isSentAgain ? 0 : 1)
    },
  )
})

test('Attempts: does not retry once a response byte has arrived', () => {
  const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
  const { exchange } = started([first, second])
  first.stream.send('HTTP/1.1 2')
  first.stream.fail('reset')
  expect(second.streams).toEqual([])
  expect(exchange.replies).toMatchObject([{ status: 502, error: 'upstream unreachable' }])
})

test('Attempts: does not retry a request that cannot be replayed', () => {
  const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
  const { exchange } = started([first, second])
  exchange.canRewind = false
  first.stream.fail('refused')
  expect(second.streams).toEqual([])
  expect(exchange.replies).toHaveLength(1)
})

test('Attempts: tries at most four upstreams', () => {
  const upstreams = several(5)
  const { port, exchange, attempts } = started(upstreams)
  for (const { stream } of upstreams.slice(0, 4)) stream.fail('reset')
  expect(upstreams.map(({ streams }) => streams.length)).toEqual([1, 1, 1, 1, 0])
  expect(exchange.replies).toMatchObject([{ status: 502, error: 'upstream unreachable' }])
  attempts.close()
  expect(port.outcomes).toMatchObject([{ attempts: 4 }])
})

test('Attempts: does not retry when the retry budget is exhausted', () => {
  const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
  const { port, exchange } = started([first, second])
  port.retriesLeft = 0
  first.stream.fail('declined')
  expect(second.streams).toEqual([])
  expect(exchange.replies).toMatchObject([{ error: 'upstream unreachable' }])
})

test('Attempts: if a service is unreachable, retries only on healthy upstreams and does not wait for a new upstream', () => {
  const first = fakeUpstream()
  const { port, exchange } = started([first, undefined])
  first.stream.fail('declined')
  expect(port.healthyOnly).toEqual([false, true])
  // The endpoint is connected but its service is down, so holding would not help.
  expect(exchange.replies).toMatchObject([{ error: 'upstream unreachable' }])
})

describe('holding requests until an endpoint has an upstream', () => {
  /** Starts a request whose only upstream is then lost. */
  function lost() {
    const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
    const world = started([first])
    world.port.appear(undefined)
    first.stream.fail('reset')
    return { ...world, second }
  }

  test('Attempts: holds a request to wait for a reconnect if its endpoint recently had an upstream', () => {
    const port = new FakePort(undefined)
    port.disappeared = true
    const exchange = new RecordingExchange(port)
    exchange.attempts.start(routeTo(HEAD))
    const upstream = fakeUpstream()
    vi.advanceTimersByTime(HOLD_MS - 1)
    expect(exchange.replies).toEqual([])
    port.appear(upstream)
    expect(upstream.stream.written).toBe(HEAD)
  })

  test("Attempts: when a request's upstream disconnects, holds the request until a new upstream connects", () => {
    const { port, exchange, second } = lost()
    vi.advanceTimersByTime(HOLD_MS - 1)
    port.appear(second)
    expect(second.stream.written).toBe(HEAD)
    expect(exchange.replies).toEqual([])
  })

  test('Attempts: nodes that failed before a request was held are retried when the request resumes', () => {
    const triedNodes = new Set(['n2'])
    const first = fakeUpstream()
    const { port } = started([first], {}, { triedNodes })
    port.appear(undefined)
    first.stream.fail('reset')
    expect(triedNodes.size).toBe(1)
    port.appear(fakeUpstream())
    expect(triedNodes.size).toBe(0)
  })

  test('Attempts: holds a request a second time if the replacement upstream disconnects', () => {
    const { port, exchange, second } = lost()
    vi.advanceTimersByTime(HOLD_MS / 2)
    port.appear(second)
    port.appear(undefined)
    second.stream.fail('reset')
    vi.advanceTimersByTime(HOLD_MS / 4)
    const third = fakeUpstream()
    port.appear(third)
    expect(third.streams).toHaveLength(1)
    expect(exchange.replies).toEqual([])
  })

  test('Attempts: keeps holding a request if its endpoint reappears without a usable upstream', () => {
    const { port, exchange, second } = lost()
    port.appear(undefined)
    expect(exchange.replies).toEqual([])
    port.appear(second)
    expect(second.streams).toHaveLength(1)
  })

  test('Attempts: a request that is held several times has a single hold deadline', () => {
    const { port, exchange, second } = lost()
    vi.advanceTimersByTime(HOLD_MS / 2)
    port.appear(second)
    port.appear(undefined)
    second.stream.fail('reset')
    vi.advanceTimersByTime(HOLD_MS / 2 - 1)
    expect(exchange.replies).toEqual([])
    vi.advanceTimersByTime(1)
    expect(exchange.replies).toMatchObject([{ status: 502, error: 'no available upstreams' }])
  })

  test('Attempts: does not hold a request again after its hold deadline', () => {
    const port = new FakePort(undefined)
    port.disappeared = true
    const exchange = new RecordingExchange(port)
    exchange.attempts.start(routeTo(HEAD))
    vi.advanceTimersByTime(HOLD_MS - 1)
    const upstream = fakeUpstream()
    port.appear(upstream)
    vi.advanceTimersByTime(1)
    port.appear(undefined)
    upstream.stream.fail('reset')
    expect(exchange.replies).toMatchObject([{ error: 'upstream unreachable' }])
  })

  test('Attempts: does not forward a held request whose client has disconnected', () => {
    const { port, attempts, second } = lost()
    attempts.close()
    port.appear(second)
    expect(second.streams).toEqual([])
    expect(port.outcomes).toMatchObject([{ status: 499, attempts: 1, reason: 'client closed' }])
  })
})

describe('connection-based authentication', () => {
  /** A request on a client connection, and a record of how the connection was closed. */
  function pinning(isPinned: boolean) {
    const ends: boolean[] = []
    const client = new PinnedConnection('0'.repeat(32), (atOnce) => ends.push(atOnce))
    if (isPinned) client.pin(asRouteKey('e'), { kind: 'node', nodeId: 'n2' })
    return { ends, client, pinning: new PinnedRequest(asRouteKey('e'), client) }
  }

  test('Attempts: pins the connection to the upstream that accepted the request', () => {
    const { client, pinning: pinnedRequest } = pinning(false)
    pinnedRequest.pendingPin = { kind: 'node', nodeId: 'n3' }
    const upstream = fakeUpstream()
    started([upstream], {}, { pinning: pinnedRequest })
    expect(client.getPin(asRouteKey('e'))).toEqual({ kind: 'node', nodeId: 'n3' })
  })

  test('Attempts: adds the connection id header for upstreams that support it', () => {
    const { pinning: pinnedRequest } = pinning(false)
    pinnedRequest.sendsConnectionId = true
    const upstream = fakeUpstream()
    started([upstream], {}, { pinning: pinnedRequest })
    expect(upstream.stream.written).toContain(`x-piko-connection-id: ${'0'.repeat(32)}\r\n`)
  })

  test('Attempts: closes the client connection if its pinned upstream is gone', () => {
    const { ends, pinning: pinnedRequest } = pinning(true)
    const { exchange } = started([undefined], {}, { pinning: pinnedRequest })
    expect(ends).toEqual([true])
    expect(exchange.replies).toEqual([])
  })

  test('Attempts: does not retry a pinned request whose service is unreachable', () => {
    const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
    const { exchange } = started([first, second], {}, { pinning: pinning(true).pinning })
    first.stream.fail('declined')
    expect(second.streams).toEqual([])
    expect(exchange.replies).toMatchObject([{ error: 'upstream unreachable' }])
  })

  test("Attempts: returns a specific error if none of the endpoint's agents supports connection pinning", () => {
    const port = new FakePort(undefined)
    port.served = true
    const exchange = new RecordingExchange(port)
    exchange.attempts.start(routeTo(HEAD, { pinning: pinning(false).pinning }))
    expect(exchange.replies).toMatchObject([
      { error: expect.stringContaining('takes no NTLM or Negotiate login') },
    ])
  })

  test('Attempts: an NTLM request whose agent disconnects fails immediately if the remaining agents do not support NTLM', () => {
    const first = fakeUpstream()
    const { port, exchange } = started([first], {}, { pinning: pinning(false).pinning })
    port.served = true
    port.appear(undefined)
    first.stream.fail('reset')
    expect(exchange.replies).toMatchObject([
      { error: expect.stringContaining('takes no NTLM or Negotiate login') },
    ])
  })
})

describe('response timeout', () => {
  test('Attempts: returns 504 and resets the stream when the response times out', () => {
    const upstream = fakeUpstream()
    const { port, exchange, attempts } = started([upstream])
    vi.advanceTimersByTime(TIMEOUT_MS - 1)
    expect(exchange.replies).toEqual([])
    vi.advanceTimersByTime(200)
    expect(exchange.replies).toMatchObject([{ status: 504 }])
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(port.waitingRequests.size).toBe(0)
    attempts.close()
    expect(port.outcomes).toMatchObject([{ status: 504, reason: 'upstream timeout' }])
  })

  test('Attempts: the response timeout starts at the first attempt and covers all retries', () => {
    const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
    const { exchange } = started([first, second])
    vi.advanceTimersByTime(TIMEOUT_MS / 2)
    first.stream.fail('reset')
    vi.advanceTimersByTime(TIMEOUT_MS / 2 + 200)
    expect(exchange.replies).toMatchObject([{ status: 504 }])
  })

  test('Attempts: sending more request data restarts the response timeout', () => {
    const { exchange, attempts } = started([fakeUpstream()])
    vi.advanceTimersByTime(TIMEOUT_MS - 1)
    attempts.renewDeadline()
    vi.advanceTimersByTime(TIMEOUT_MS - 1)
    expect(exchange.replies).toEqual([])
    vi.advanceTimersByTime(200)
    expect(exchange.replies).toHaveLength(1)
  })

  test('Attempts: the response timeout no longer applies once the response has started', () => {
    const { port, exchange, attempts } = started([fakeUpstream()])
    attempts.onResponseHead(OK)
    attempts.renewDeadline()
    vi.advanceTimersByTime(100 * TIMEOUT_MS)
    expect(exchange.calls).toEqual([])
    expect(port.waitingRequests.size).toBe(0)
  })

  test('Attempts: a response timeout of 0 disables the timeout', () => {
    const { exchange, attempts } = started([fakeUpstream()], { timeoutMs: 0 })
    attempts.renewDeadline()
    vi.advanceTimersByTime(100 * TIMEOUT_MS)
    expect(exchange.calls).toEqual([])
  })
})

test('Attempts: the response timeout runs only while the send queue makes no progress', () => {
  const upstream = fakeUpstream()
  const { exchange } = started([upstream])
  for (let queuedBytes = 5; queuedBytes > 0; queuedBytes--) {
    Object.defineProperty(upstream.stream, 'queuedBytes', {
      value: queuedBytes,
      configurable: true,
    })
    vi.advanceTimersByTime(TIMEOUT_MS - 1_000)
  }
  expect(exchange.calls).toEqual([])
  vi.advanceTimersByTime(2_200)
  expect(exchange.calls).toEqual(['expired'])
})

describe('request completion', () => {
  test('Attempts: a client disconnect before the response resets the stream and logs 499', () => {
    const upstream = fakeUpstream()
    const { port, exchange, attempts } = started([upstream])
    attempts.close()
    attempts.close()
    expect(upstream.stream.calls).toEqual(['reset'])
    expect(exchange.calls).toEqual(['release'])
    expect(port.outcomes).toMatchObject([{ status: 499, reason: 'client closed' }])
    expect(port.waitingRequests.size).toBe(0)
  })

  test('Attempts: a client disconnect after the complete response is not an error', () => {
    const upstream = fakeUpstream()
    const { port, exchange, attempts } = started([upstream])
    attempts.onResponseHead(OK)
    exchange.status = 200
    attempts.onDone()
    attempts.close()
    expect(upstream.stream.calls).toEqual([])
    expect(port.outcomes).toMatchObject([{ status: 200, reason: undefined }])
  })

  test('Attempts: aborts the response if the upstream fails partway through', () => {
    const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
    const { port, exchange, attempts } = started([first, second])
    attempts.received()
    attempts.onResponseHead(OK)
    exchange.status = 200
    first.stream.fail('refused')
    expect(exchange.calls).toEqual(['broken off'])
    expect(second.streams).toEqual([])
    attempts.close()
    expect(port.outcomes).toMatchObject([
      { status: 200, reason: expect.stringContaining('upstream broke off: ') },
    ])
  })

  test('Attempts: reports the specific reason for aborting a response', () => {
    const { port, attempts } = started([fakeUpstream()])
    attempts.onResponseHead(OK)
    attempts.reply({ status: 400, error: 'malformed chunk', kind: 'request' })
    attempts.close()
    expect(port.outcomes).toMatchObject([{ reason: 'malformed chunk' }])
  })

  test('Attempts: a completed request gets neither an error reply nor a retry', () => {
    const [first, second] = several(2) as [FakeUpstream, FakeUpstream]
    const { exchange, attempts } = started([first, second])
    attempts.onResponseHead(OK)
    attempts.onDone()
    attempts.reply({ status: 502, error: 'late', kind: 'gateway' })
    first.stream.fail('refused')
    expect(exchange.replies).toEqual([])
    expect(exchange.calls).toEqual([])
    expect(second.streams).toEqual([])
  })

  test('Attempts: reports the outcome of a request that was rejected before routing', () => {
    const port = new FakePort()
    const { attempts, replies } = new RecordingExchange(port)
    attempts.reply({ status: 401, error: 'missing token', kind: 'request' })
    attempts.close()
    expect(replies).toHaveLength(1)
    expect(port.outcomes).toMatchObject([{ status: 401, attempts: 0, reason: 'missing token' }])
  })
})

describe('the reset code sent to an HTTP/2 client', () => {
  const [INTERNAL, REFUSED, CALM] = [2, 7, 11]
  type End = readonly [code: YamuxErrorCode, resetCode?: number]
  const refusal: End = ['reset', REFUSED]
  const refusals = (count: number): End[] => Array.from({ length: count }, () => refusal)

  test.each<[string, string, boolean, End[], number | undefined]>([
    ['a service that always refuses', 'POST', true, refusals(4), REFUSED],
    ['a refused body that cannot be replayed', 'POST', false, [refusal], REFUSED],
    ['a tunnel that refuses a body that cannot be replayed', 'POST', false, [['refused']], REFUSED],
    ['a lost tunnel', 'POST', true, [['session-lost']], undefined],
    ['refusals after a lost tunnel', 'PUT', true, [['session-lost'], ...refusals(3)], undefined],
    ['refusals after a declined GET', 'GET', true, [['declined'], ...refusals(3)], undefined],
    ['a reset, which is not retried', 'GET', true, [['reset', CALM]], CALM],
    ['a reset after a refusal', 'POST', true, [refusal, ['reset', INTERNAL]], INTERNAL],
    ['NO_ERROR', 'POST', true, [['reset', 0]], undefined],
    ['HTTP_1_1_REQUIRED', 'POST', true, [['reset', 13]], undefined],
  ])('%s', (_, method, canRewind, ends, resetCode) => {
    const upstream = fakeUpstream()
    const { exchange } = started([upstream], { method })
    exchange.canRewind = canRewind
    for (const end of ends) upstream.stream.fail(...end)
    expect(upstream.streams).toHaveLength(ends.length)
    expect(exchange.replies).toMatchObject([{ status: 502, resetCode }])
  })

  test('a REFUSED_STREAM after the first response byte is neither retried nor forwarded', () => {
    const upstream = fakeUpstream()
    const { exchange } = started([upstream], { method: 'POST' })
    upstream.stream.send('HTTP/1.1 100')
    upstream.stream.fail(...refusal)
    expect(upstream.streams).toHaveLength(1)
    expect(exchange.replies).toMatchObject([{ status: 502, resetCode: undefined }])
  })
})
