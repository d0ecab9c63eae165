import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { FakeListener } from '#test/support/fakes/fake-listener.ts'
import { DEFAULT_ANNOUNCEMENT, type AgentAnnouncement } from '#core/protocol/agent-announcement.ts'
import { asRouteKey } from '#core/routing-table/route-key.ts'
import { Counter } from '#io/metrics/counter.ts'
import { Metrics } from '#io/metrics/metrics.ts'
import { MuxSharedState } from '#io/mux/mux-connection.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { UpstreamLimits } from './settings.ts'
import { buildTunnelSessionConfig } from './tunnel-session-config.ts'
import { TunnelSet } from './tunnel-set.ts'
import { Tunnel, type TunnelDrainOptions, type TunnelHandler } from './tunnel.ts'

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

const LIMITS: UpstreamLimits = {
  maxConnections: 0,
  maxConnectionsPerAddress: 0,
  exempt: [],
  maxTunnels: 0,
  maxTunnelsPerAddress: 0,
  floodBanMs: 0,
  handshakeTimeoutMs: 10_000,
  maxMessageBytes: 1_048_576,
  maxStreamsPerTunnel: 3,
  maxUnackedStreams: 256,
  maxBufferedBytes: 1_048_576,
}

/** Both ends of a tunnel. The listener acts like the Go Piko's unless it moves first. */
class TunnelPair {
  readonly listener = new FakeListener()
  /** The events that the handler of the tunnel received. */
  readonly events: string[] = []
  readonly requests = new Counter()
  readonly tunnel: Tunnel
  /** How each request ended. */
  readonly ends: string[] = []

  constructor({ isMakeBeforeBreak = false, agent: announcement = DEFAULT_ANNOUNCEMENT } = {}) {
    const { events } = this
    const handler: TunnelHandler = {
      onDeregistered: () => events.push('leaving'),
      onStreamAborted: ({ code }) => events.push(`gave up: ${code}`),
      onStreamLimit: () => events.push('full'),
      onServiceUnreachable: () => events.push('service unreachable'),
      onForceClosed: (streamCount) => events.push(`cut with ${streamCount}`),
      accepted: (stream) => stream.reset(),
      closed: ({ code }) => events.push(`closed: ${code}`),
    }
    this.tunnel = new Tunnel(this.listener.nodeEnd, handler, {
      runtime: new MuxSharedState(),
      routeKey: asRouteKey('shop'),
      remoteAddress: '192.0.2.1:50000',
      announcement,
      requests: this.requests,
      isMakeBeforeBreak,
      config: buildTunnelSessionConfig(
        LIMITS,
        { adjustBufferedBytes: () => true, grow: () => true },
        262_144,
      ),
      acceptsStreams: false,
      tokenExpiresAtMs: Number.POSITIVE_INFINITY,
      tenantId: '',
      hosts: [],
      grant: undefined,
    })
  }

  /** A request that has reached the listener. */
  request(): Stream {
    const handler: StreamHandler = {
      data() {},
      end: () => void this.ends.push('end'),
      drain() {},
      reset: ({ code }) => void this.ends.push(code),
    }
    const stream = this.tunnel.open(handler) ?? expect.fail('no stream')
    stream.write(Buffer.from('GET / HTTP/1.1\r\n\r\n'))
    settle()
    return stream
  }

  drain(notice: Partial<TunnelDrainOptions> = {}): void {
    this.tunnel.drain({
      hasOthers: true,
      isServedElsewhere: () => false,
      reconnectWithinMs: 15_000,
      deregisterAfterMs: 55_000,
      forceCloseAfterMs: 59_000,
      ...notice,
    })
    settle()
  }
}

/** Delivers everything that has been sent. */
function settle(): void {
  for (let i = 0; i < 10; i++) vi.advanceTimersByTime(1)
}

test('Tunnel: counts requests and reports when it reaches its stream limit', () => {
  const { tunnel, requests, events, ...pair } = new TunnelPair()
  expect(tunnel.canOpenStream).toBe(true)
  for (let i = 0; i < 3; i++) tunnel.open({ data() {}, end() {}, drain() {}, reset() {} })
  expect([requests.value, tunnel.streamCount, tunnel.canOpenStream]).toEqual([3, 3, false])
  expect(tunnel.open({ data() {}, end() {}, drain() {}, reset() {} })).toBeUndefined()
  expect([requests.value, events]).toEqual([3, ['full', 'full']])
  expect(pair.listener.events).toEqual([])
})

test('Tunnel: reports a request that the agent could not deliver to its service', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.listener.decline()
  settle()
  expect([pair.events, pair.ends]).toEqual([['service unreachable'], ['declined']])
})

test('Tunnel: supports TCP connect confirmation if its agent announced that feature', () => {
  const agent: AgentAnnouncement = {
    ...DEFAULT_ANNOUNCEMENT,
    features: new Set(['confirms-connections']),
  }
  expect([new TunnelPair().tunnel.confirms, new TunnelPair({ agent }).tunnel.confirms]).toEqual([
    false,
    true,
  ])
})

test('Tunnel: notifies watchers when it closes, unless they have unsubscribed', () => {
  const { tunnel, listener, events } = new TunnelPair()
  const gone: string[] = []
  tunnel.watchClose(() => gone.push('first'))
  tunnel.watchClose(() => gone.push('second'))()
  settle()
  listener.disappear()
  settle()
  expect(gone).toEqual(['first'])
  expect(events.at(-1)).toMatch(/^closed: /)
})

test('Tunnel: a make-before-break listener keeps getting requests until it has reconnected elsewhere', () => {
  const pair = new TunnelPair({ isMakeBeforeBreak: true })
  pair.drain()
  expect([pair.listener.events, pair.events]).toEqual([['asked to leave'], []])
  expect([pair.tunnel.isDraining, pair.tunnel.canOpenStream]).toEqual([true, true])
  const request = pair.request()
  pair.listener.leave()
  settle()
  expect([pair.events, pair.tunnel.canOpenStream]).toEqual([['leaving'], false])
  request.end()
  pair.listener.finish()
  settle()
  expect(pair.events).toEqual(['leaving', 'closed: closed'])
  expect(pair.ends).toEqual(['end'])
})

test('Tunnel: if the agent has not reconnected within 15 s, a draining tunnel closes as soon as it is idle', () => {
  const pair = new TunnelPair({ isMakeBeforeBreak: true })
  const request = pair.request()
  pair.drain()
  vi.advanceTimersByTime(14_900)
  expect(pair.tunnel.canOpenStream).toBe(true)
  vi.advanceTimersByTime(200)
  expect([pair.tunnel.canOpenStream, pair.events]).toEqual([true, []])
  request.end()
  pair.listener.finish()
  settle()
  expect(pair.events).toEqual(['closed: closed'])
})

test.each([
  ['has-notice', 300],
  ['node-has-too-many', 300],
  ['worker-has-too-many', 300],
  ['peer-seeks', 300],
  ['peer-joined', 300],
  ['node-drains', 300],
  ['operator-asks', 15],
  ['lost-its-place', 15],
  ['stops-soon', 15],
])(
  'Tunnel: after "%s", keeps serving for %i s if the agent cannot reconnect',
  (reason, seconds) => {
    const { tunnel, events } = new TunnelPair({ isMakeBeforeBreak: true })
    const tunnels = new TunnelSet(new Metrics())
    tunnels.add(tunnel, true)
    const shutdown = { hasOthers: true, isServedElsewhere: () => false, withinMs: 60_000 }
    tunnels.redial({ reason, tunnel, count: 1, there: [], ...shutdown })
    vi.advanceTimersByTime(seconds * 1_000 - 100)
    expect([tunnel.isDraining, tunnel.canOpenStream, events]).toEqual([true, true, []])
    vi.advanceTimersByTime(200)
    expect(events).toEqual(['closed: closed'])
  },
)

test('Tunnel: is not force-closed during a drain if its agent supports make-before-break', () => {
  const pair = new TunnelPair({ isMakeBeforeBreak: true })
  pair.request()
  pair.drain({ deregisterAfterMs: 3_000, forceCloseAfterMs: 5_000 })
  vi.advanceTimersByTime(60_000)
  expect(pair.events).toEqual([])
})

test('Tunnel: draining closes an idle Go Piko tunnel immediately', () => {
  const pair = new TunnelPair()
  settle()
  pair.drain()
  expect(pair.events).toEqual(['closed: closed'])
  expect(pair.listener.events.at(-1)).toMatch(/^closed: /)
})

test('Tunnel: a busy draining tunnel gets requests while no other node serves its endpoint', () => {
  const pair = new TunnelPair()
  const first = pair.request()
  pair.drain()
  const second = pair.request()
  expect([pair.tunnel.isDraining, pair.events, pair.listener.events]).toEqual([true, [], []])
  first.end()
  second.end()
  pair.listener.finish()
  settle()
  expect([pair.events, pair.ends]).toEqual([['closed: closed'], ['end', 'end']])
})

test('Tunnel: a busy draining tunnel gets no more requests once another node serves its endpoint', () => {
  const pair = new TunnelPair()
  const request = pair.request()
  pair.drain({ isServedElsewhere: () => true })
  expect(pair.events).toEqual(['leaving'])
  // The request may use the node's whole drain period.
  vi.advanceTimersByTime(59_500)
  expect(pair.events).toEqual(['leaving'])
  request.end()
  pair.listener.finish()
  settle()
  expect(pair.events).toEqual(['leaving', 'closed: closed'])
})

test('Tunnel: a draining tunnel rechecks after deregisterAfterMs whether another node serves its endpoint', () => {
  let isServedElsewhere = false
  const pair = new TunnelPair()
  pair.request()
  pair.drain({ isServedElsewhere: () => isServedElsewhere })
  isServedElsewhere = true
  vi.advanceTimersByTime(54_900)
  expect(pair.events).toEqual([])
  vi.advanceTimersByTime(200)
  expect(pair.events).toEqual(['leaving'])
  vi.advanceTimersByTime(10_000)
  expect(pair.events).toEqual(['leaving'])
})

test('Tunnel: force-closes a continuously busy tunnel shortly before the node stops', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.request()
  pair.drain()
  vi.advanceTimersByTime(58_900)
  expect(pair.events).toEqual([])
  vi.advanceTimersByTime(200)
  expect(pair.events).toEqual(['cut with 2', 'closed: closed'])
  expect(pair.ends).toEqual(['session-lost', 'session-lost'])
})

test('Tunnel: is never force-closed for rebalancing', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.drain({ deregisterAfterMs: 60_000, forceCloseAfterMs: Number.POSITIVE_INFINITY })
  vi.advanceTimersByTime(600_000)
  expect(pair.events).toEqual([])
})

test('Tunnel: when draining with no other node available, stops accepting requests and closes after the last request', () => {
  const pair = new TunnelPair({ isMakeBeforeBreak: true })
  const request = pair.request()
  pair.drain({ hasOthers: false })
  expect([pair.events, pair.listener.events]).toEqual([['leaving'], []])
  request.end()
  pair.listener.finish()
  settle()
  expect(pair.events).toEqual(['leaving', 'closed: closed'])
})

test('Tunnel: a second drain replaces the deadlines of the first', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.drain({ forceCloseAfterMs: 5_000 })
  pair.drain({ forceCloseAfterMs: 50_000 })
  vi.advanceTimersByTime(10_000)
  expect(pair.events).toEqual([])
  vi.advanceTimersByTime(50_000)
  expect(pair.events).toEqual(['cut with 1', 'closed: closed'])
})

test('Tunnel: asks a make-before-break listener to open a new tunnel when its token is about to expire', () => {
  const [own, foreign] = [new TunnelPair({ isMakeBeforeBreak: true }), new TunnelPair()]
  for (const { tunnel } of [own, foreign]) tunnel.renew()
  settle()
  expect([own.listener.events, foreign.listener.events]).toEqual([['asked to leave'], []])
  expect([own.tunnel.isDraining, own.tunnel.canOpenStream]).toEqual([false, true])
})

test('Tunnel: stops accepting requests when its token expires, and closes after the grace period', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.tunnel.expire(5_000)
  expect(pair.events).toEqual(['leaving'])
  vi.advanceTimersByTime(4_900)
  expect(pair.events).toEqual(['leaving'])
  vi.advanceTimersByTime(200)
  expect([pair.events, pair.ends]).toEqual([['leaving', 'closed: closed'], ['session-lost']])
})

test('Tunnel: clears all timers when it closes', () => {
  const pair = new TunnelPair()
  pair.request()
  pair.drain()
  pair.listener.disappear()
  settle()
  expect(pair.events.at(-1)).toMatch(/^closed: /)
  expect(vi.getTimerCount()).toBe(0)
})
