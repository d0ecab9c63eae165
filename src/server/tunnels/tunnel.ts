import { randomBytes } from 'node:crypto'
import type { AgentAnnouncement } from '../../protocol/agent-announcement.ts'
import type { Grant } from '../../auth/grant.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import {
  MuxConnection,
  type MuxConnectionHandler,
  type MuxShared,
} from '../../mux/mux-connection.ts'
import type { Transport } from '../../mux/transport.ts'
import type { Counter } from '../../metrics/counter.ts'
import { YamuxError } from '../../yamux/errors.ts'
import { GoAwayCode } from '../../yamux/frame.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { LocalUpstream, StreamKind } from '../upstreams/upstream.ts'
import type { TunnelSessionConfig } from './tunnel-session-config.ts'

/** How long a listener may take to open a tunnel to another node: many may do so at once. */
const MOVE_MS = 15_000

const ID_BYTES = 8

/** As many as the ids have that listeners announce. */
const LISTENER_ID_BYTES = 16

export interface TunnelHandler {
  /** The tunnel is no upstream any more; requests in flight go on. At most once. */
  leaving(): void
  /** The listener does not respond. The tunnel takes no requests; those in flight wait. */
  silent(): void
  /** The listener responds again. Unless it `hasLeft`, the tunnel can take requests again. */
  resumed(): void
  /** A request was given up for a reason of this side. */
  gaveUp(error: YamuxError): void
  /** The tunnel has as many requests as it may. */
  full(): void
  /** The listener could not hand a request or a connection to its service. */
  serviceUnreachable(): void
  /** The tunnel ends with so many requests on it, so that the listener dials another node. */
  cut(streamCount: number): void
  /** The listener opened a stream; without `acceptsStreams` never. */
  accepted(stream: Stream): void
  /** The tunnel is gone. Exactly once, last. */
  closed(error: YamuxError): void
}

/** How a listener is sent to another node. */
export interface DrainNotice {
  /** Whether there is another node to go to. */
  readonly hasOthers: boolean
  /** Whether another node has an upstream of the same endpoint by now. */
  readonly isServedElsewhere: () => boolean
  /** After so long it gets no more requests that an upstream of another node can serve. */
  readonly lastCallMs: number
  /** After so long its tunnel ends, with the requests on it, so that it dials another node. */
  readonly endMs: number
}

export interface TunnelOptions {
  readonly runtime: MuxShared
  readonly routeKey: RouteKey
  readonly remoteAddress: string
  readonly agent: AgentAnnouncement
  /** Counts the requests that are handed to the listener. */
  readonly requests: Counter
  /** Whether the listener, asked to leave, opens its next tunnel before it closes this one. */
  readonly movesFirst: boolean
  readonly config: TunnelSessionConfig
  /** How long it keeps its streams while silent, if its listener does so too. */
  readonly outageTimeoutMs: number
  /** Whether the listener may open streams, as it does to renew its token. */
  readonly acceptsStreams: boolean
  /** When its token expires, in milliseconds since 1970; infinite without an end. */
  readonly tokenExpiresAtMs: number
  /** '' outside of tenants. */
  readonly tenantId: string
  /** The hosts that its listener claims. */
  readonly hosts: readonly string[]
  /** The permissions of its token; undefined without one. */
  readonly grant: Grant | undefined
}

/** The counts and times of a tunnel so far. Times are in milliseconds since 1970. */
export interface TunnelRecord {
  readonly connectedAtMs: number
  /** Undefined before the first request. */
  readonly lastRequestAtMs: number | undefined
  /** Requests and connections that were handed to the listener. */
  readonly requests: number
  /** Requests that it could not hand to its service. */
  readonly declined: number
  /** From the listener, and to it. */
  readonly receivedBytes: number
  readonly sentBytes: number
  /** Undefined before the first measurement. */
  readonly rttMs: number | undefined
}

/** A listener's tunnel as an upstream: this side opens one stream for each request. */
export class Tunnel implements LocalUpstream, MuxConnectionHandler {
  readonly routeKey: RouteKey
  readonly remoteAddress: string
  readonly agent: AgentAnnouncement
  readonly listenerId: string
  readonly openedMs = performance.now()
  /** Unique among all tunnels of a cluster. */
  readonly id = randomBytes(ID_BYTES).toString('hex')
  /** Of its present token, as is `grant`. */
  tokenExpiresAtMs: number
  /** '' outside of tenants. */
  readonly tenantId: string
  readonly hosts: readonly string[]
  grant: Grant | undefined
  private readonly conn: MuxConnection
  private readonly handler: TunnelHandler
  private readonly requests: Counter
  /** Whether the listener, asked to leave, opens its next tunnel before it closes this one. */
  readonly movesFirst: boolean
  private wasAskedToLeave = false
  /** The tunnel is no upstream any more, and only finishes its requests. */
  hasLeft = false
  private stopWaiting: (() => void) | undefined
  private readonly goneWatchers = new Set<() => void>()
  private requestCount = 0
  private declinedCount = 0
  /** On the clock of `performance.now()`. */
  private lastRequestMs: number | undefined

  constructor(transport: Transport, handler: TunnelHandler, options: TunnelOptions) {
    const { runtime, routeKey, remoteAddress, requests, movesFirst, config } = options
    this.agent = options.agent
    this.listenerId = options.agent.listenerId || randomBytes(LISTENER_ID_BYTES).toString('hex')
    this.routeKey = routeKey
    this.remoteAddress = remoteAddress
    this.movesFirst = movesFirst
    this.tokenExpiresAtMs = options.tokenExpiresAtMs
    this.tenantId = options.tenantId
    this.hosts = options.hosts
    this.grant = options.grant
    this.handler = handler
    this.requests = requests
    const isKept = options.agent.features.has('outlasts-outages')
    this.conn = new MuxConnection(transport, this, {
      runtime,
      config: {
        ...(movesFirst ? config.own : config.foreign),
        acceptStreams: options.acceptsStreams,
        outageTimeoutMs: isKept ? options.outageTimeoutMs : 0,
        peerReadsEnded: options.agent.features.has('ends-in-order'),
        peerReadsReasons: options.agent.features.has('failure-reasons'),
        peerReadsResetCodes: options.agent.features.has('reset-codes'),
      },
    })
  }

  get confirms(): boolean {
    return this.agent.features.has('confirms-connections')
  }

  get readsTrace(): boolean {
    return this.agent.features.has('returns-spans')
  }

  get readsLateTrailers(): boolean {
    return this.agent.features.has('late-trailers')
  }

  get readsProxyHeader(): boolean {
    return this.agent.features.has('proxy-header')
  }

  get dialsTargets(): boolean {
    return this.agent.features.has('dials-targets')
  }

  /** Listeners that open their next tunnel first are this project's, and end each direction. */
  get halfCloses(): boolean {
    return this.movesFirst
  }

  get canOpen(): boolean {
    return this.conn.session.canOpen
  }

  /** Requests and connections in flight. */
  get streamCount(): number {
    return this.conn.session.streamCount
  }

  open(handler: StreamHandler, kind?: StreamKind): Stream | undefined {
    const stream = this.conn.open(handler)
    if (stream !== undefined && kind !== 'message') {
      this.requests.inc()
      this.requestCount += 1
      this.lastRequestMs = performance.now()
    }
    if (this.conn.session.isFull) this.handler.full()
    return stream
  }

  record(): TunnelRecord {
    const { conn, openedMs, lastRequestMs } = this
    return {
      connectedAtMs: performance.timeOrigin + openedMs,
      lastRequestAtMs:
        lastRequestMs === undefined ? undefined : performance.timeOrigin + lastRequestMs,
      requests: this.requestCount,
      declined: this.declinedCount,
      receivedBytes: conn.receivedBytes,
      sentBytes: conn.sentBytes,
      rttMs: conn.session.smoothedRttMs,
    }
  }

  watchGone(gone: () => void): () => void {
    this.goneWatchers.add(gone)
    return () => this.goneWatchers.delete(gone)
  }

  /** Whether it was asked to go to another node. */
  get isLeaving(): boolean {
    return this.wasAskedToLeave
  }

  /** Whether its listener does not respond, and its streams wait. */
  get isSilent(): boolean {
    return this.conn.session.isSilent
  }

  /** When its listener last sent a byte, on the clock of `performance.now()`. */
  get heardMs(): number {
    return this.conn.session.heardMs
  }

  /** Whether it is an upstream, and was not asked to go to another node. */
  get isStaying(): boolean {
    return !this.wasAskedToLeave && !this.hasLeft && !this.isSilent
  }

  /**
   * Sends the listener to another node, and ends the tunnel when its requests are done. A listener
   * of this project opens its next tunnel first and gets requests on this one meanwhile; others
   * dial only when a tunnel ends, which it does at a moment without requests. Until the listener
   * has another tunnel it gets the requests that no other upstream could serve; without such a
   * moment the tunnel ends shortly before the node does, with the requests on it. A silent
   * listener cannot be asked: its tunnel ends at once.
   */
  drain({ hasOthers, isServedElsewhere, lastCallMs, endMs }: DrainNotice): void {
    if (this.isSilent) return this.end()
    this.wasAskedToLeave = true
    this.stopWaiting?.()
    if (!hasOthers) return this.endWhenIdle()
    const timers = [
      setTimeout(() => {
        if (isServedElsewhere()) this.endWhenIdle()
      }, lastCallMs),
      ...(this.movesFirst ? [setTimeout(() => this.endAtPause(), MOVE_MS)] : []),
      // A listener that moves first has moved by then, or cannot.
      ...(this.movesFirst || endMs === Number.POSITIVE_INFINITY
        ? []
        : [setTimeout(() => this.endUnlessLeft(), endMs)]),
    ]
    this.stopWaiting = () => {
      for (const timer of timers) clearTimeout(timer)
    }
    if (this.movesFirst) this.conn.goAway()
    else if (isServedElsewhere()) this.endWhenIdle()
    else this.endAtPause()
  }

  /**
   * The listener's token expires soon. A listener that moves first opens a tunnel with a fresh one,
   * and gets requests on this one until it has; others learn of it at the end of the tunnel.
   */
  renew(): void {
    if (this.movesFirst) this.conn.goAway()
  }

  /** The listener's token has expired: no more requests, and those in flight have `graceMs`. */
  expire(graceMs: number): void {
    this.stopWaiting?.()
    const patience = setTimeout(() => this.end(), graceMs)
    this.stopWaiting = () => clearTimeout(patience)
    this.endWhenIdle()
  }

  /**
   * Ends the tunnel with GoAway 2: after it, unlike other ends of a tunnel, every listener dials
   * again at once, those of the Go Piko included.
   */
  end(): void {
    this.conn.close(GoAwayCode.internalError, new YamuxError('closed', 'the node is leaving'))
  }

  /** Ends the tunnel if it is silent, or as soon as it falls silent. */
  endAtSilence(): void {
    this.conn.session.endAtSilence()
  }

  silent(): void {
    this.handler.silent()
  }

  resumed(): void {
    this.handler.resumed()
  }

  accepted(stream: Stream): void {
    this.handler.accepted(stream)
  }

  serviceUnreachable(): void {
    this.declinedCount += 1
    // A target that is down says nothing about the rest of its network.
    if (!this.dialsTargets) this.handler.serviceUnreachable()
  }

  /** The listener has another tunnel, or shuts down: requests in flight here finish. */
  peerGoAway(): void {
    this.endWhenIdle()
  }

  gaveUp(error: YamuxError): void {
    this.handler.gaveUp(error)
  }

  closed(error: YamuxError): void {
    this.stopWaiting?.()
    this.handler.closed(error)
    for (const gone of this.goneWatchers) gone()
  }

  /** Stays an upstream until a moment comes in which no request is in flight. */
  private endAtPause(): void {
    this.conn.whenIdle(() => this.end())
  }

  /** A tunnel that gets no more requests keeps its time for those in flight. */
  private endUnlessLeft(): void {
    if (this.hasLeft) return
    this.handler.cut(this.streamCount)
    this.end()
  }

  /** Ends the tunnel's time as an upstream; it closes when its requests are done. */
  private endWhenIdle(): void {
    if (!this.hasLeft) {
      this.hasLeft = true
      this.handler.leaving()
    }
    this.conn.whenIdle(() => this.end())
  }
}
