import { asRouteKey } from '#core/routing-table/route-key.ts'
import { ERROR_REPLIES } from '#io/net/http/local-reply.ts'
import { InFlightSet } from '#io/net/loop/in-flight-set.ts'
import type { AttemptsDeps, Route, UpstreamSource } from '#server/proxy/routing/attempts.ts'
import type { Outcome } from '#server/proxy/routing/client-exchange.ts'
import { EndpointHolds } from '#server/proxy/routing/endpoint-holds.ts'
import type { Upstream } from '#server/base/upstreams/upstream.ts'
import { YamuxError, type YamuxErrorCode } from '#core/yamux/errors.ts'
import type { Stream, StreamHandler } from '#core/yamux/stream.ts'

/** A stream without a session. The test acts as the peer and reads the calls on the stream. */
export interface FakeStream extends Stream {
  /** All written bytes, as text. */
  readonly written: string
  /** All calls except writes, in order: `open`, `end`, `finish`, `reset`, `decline`, `confirm`. */
  readonly calls: readonly string[]
  /** The number of bytes whose credit was returned. */
  readonly consumedBytes: number
  /** The return value of `write`. */
  hasRoom: boolean
  /** The peer sends bytes. */
  send(text: string): void
  /** The peer sends FIN. */
  sendEnd(): void
  /** The peer reopens the flow control window. */
  drained(): void
  /** The peer consumed bytes, and returns their credit. */
  onCredit(): void
  /** The peer accepted the stream. */
  opened(): void
  /** The peer reached its service. */
  confirmed(): void
  /** The stream is reset with this error. */
  fail(code: YamuxErrorCode, resetCode?: number): void
}

export function fakeStream(first: StreamHandler): FakeStream {
  let handler = first
  let isClosed = false
  const calls: string[] = []
  const close = (call: string) => (): void => {
    if (!isClosed) calls.push(call)
    isClosed = true
  }
  const stream = {
    id: 1,
    client: '',
    written: '',
    calls,
    consumedBytes: 0,
    receivedBytes: 0,
    queuedBytes: 0,
    peerEnded: false,
    hasRoom: true,
    get isClosed() {
      return isClosed
    },
    attach: (next: StreamHandler) => void (handler = next),
    flushOpen: () => void calls.push('open'),
    write: (bytes: Uint8Array) => {
      if (!isClosed) stream.written += Buffer.from(bytes).toString('latin1')
      return stream.hasRoom
    },
    writeBorrowed: (bytes: Uint8Array) => stream.write(bytes),
    end: () => void (isClosed || calls.push('end')),
    finish: close('finish'),
    reset: close('reset'),
    resetAfterData: close('reset'),
    decline: close('decline'),
    confirm: () => void calls.push('confirm'),
    consumed: (byteCount: number) => void (stream.consumedBytes += byteCount),
    send: (text: string) => {
      if (isClosed) return
      stream.receivedBytes += text.length
      handler.data(Buffer.from(text, 'latin1'))
    },
    sendEnd: () => {
      stream.peerEnded = true
      handler.end()
    },
    drained: () => {
      stream.hasRoom = true
      handler.drain()
    },
    opened: () => handler.opened?.(),
    confirmed: () => handler.confirmed?.(),
    onCredit: () => handler.onCredit?.(),
    fail: (code: YamuxErrorCode, resetCode?: number) => {
      if (isClosed) return
      isClosed = true
      handler.reset(new YamuxError(code, undefined, { resetCode }))
    },
  }
  return stream
}

/** An upstream that records the streams that are opened to it. */
export interface FakeUpstream extends Upstream {
  canOpenStream: boolean
  readonly confirms: boolean
  readonly streams: readonly FakeStream[]
  /** The stream that was opened last. */
  readonly stream: FakeStream
}

/**
 * With `confirms`, its streams report when the service was reached. With `supportsHalfClose`, each
 * direction of a stream closes independently.
 */
export function fakeUpstream({ confirms = false, supportsHalfClose = true } = {}): FakeUpstream {
  const streams: FakeStream[] = []
  return {
    canOpenStream: true,
    confirms,
    supportsHalfClose,
    streams,
    get stream() {
      const last = streams.at(-1)
      if (last === undefined) throw new Error('no stream was opened')
      return last
    },
    open(handler) {
      if (!this.canOpenStream) return undefined
      const stream = fakeStream(handler)
      streams.push(stream)
      return stream
    },
  }
}

/** The longest time for which a request waits for its endpoint. */
export const HOLD_MS = 2_000

/** The environment of Attempts: it returns given upstreams in order and records the outcomes. */
export class FakePort implements AttemptsDeps {
  /** The upstreams that `pick` returns, in order; the last one is returned repeatedly. */
  readonly picks: (FakeUpstream | undefined)[]
  /** Unset, because fake streams are never paths. */
  declare readonly resumption: AttemptsDeps['resumption']
  readonly outcomes: Outcome[] = []
  /** Whether the endpoint had an upstream a moment ago. */
  disappeared = false
  /** Whether the endpoint has upstreams, even if none can carry the request. */
  served = false
  retriesLeft = Number.POSITIVE_INFINITY
  requestCount = 0
  /** The value of `healthyOnly` at each call of `pick`. */
  readonly healthyOnly: boolean[] = []
  readonly waitingRequests: AttemptsDeps['waitingRequests'] = new InFlightSet()
  private readonly holds = new EndpointHolds(HOLD_MS)

  constructor(...picks: (FakeUpstream | undefined)[]) {
    this.picks = picks
  }

  readonly upstreams: UpstreamSource = {
    pick: ({ healthyOnly = false }) => {
      this.healthyOnly.push(healthyOnly)
      return this.picks.length > 1 ? this.picks.shift() : this.picks[0]
    },
    mayReconnectSoon: () => this.disappeared,
    noUpstreamReply: ({ pinning }) =>
      pinning !== undefined && this.served ? ERROR_REPLIES.sharedLogin : ERROR_REPLIES.noUpstream,
    onPinEnded: () => {},
    isServed: () => this.served,
    hold: (routeKey, resume, hold) => this.holds.add(routeKey, resume, hold),
  }

  readonly retryBudget = {
    deposit: () => void (this.requestCount += 1),
    tryWithdraw: () => this.retriesLeft-- > 0,
  }

  readonly telemetry = {
    started: () => performance.now(),
    finished: (_startedMs: number, outcome: Outcome) => void this.outcomes.push(outcome),
    connected: () => {},
    bodyObserver: () => undefined,
  }

  /** Gives the endpoint these upstreams. */
  appear(...picks: (FakeUpstream | undefined)[]): void {
    this.picks.splice(0, this.picks.length, ...picks)
    this.holds.resumeRequests(asRouteKey('e'))
  }
}

export function routeTo(head: string, more: Partial<Route> = {}): Route {
  return {
    routeKey: asRouteKey('e'),
    clientAddress: '192.0.2.7',
    clientIp: '192.0.2.7',
    kind: 'request',
    forwardedPolicy: 'replace',
    triedNodes: new Set(),
    healthyOnly: false,
    pinning: undefined,
    head,
    rate: undefined,
    responseHook: undefined,
    ...more,
  }
}
