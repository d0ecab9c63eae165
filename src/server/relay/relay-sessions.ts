import type { Features, NodeFeature } from '../../protocol/features.ts'
import type { Logger } from '../../log/logger.ts'
import type { Metrics } from '../../metrics/metrics.ts'
import {
  MuxConnection,
  type MuxConnectionHandler,
  type MuxShared,
} from '../../mux/mux-connection.ts'
import type { Transport } from '../../mux/transport.ts'
import { DisappearedClients, type ClientConnection } from '../../net/socket/disappeared-clients.ts'
import { describeError } from '../../std/errors.ts'
import type { HeldBudget } from '../../std/held-budget.ts'
import { DEFAULT_SESSION_CONFIG, type SessionConfig } from '../../yamux/config.ts'
import { YamuxError } from '../../yamux/errors.ts'
import { GoAwayCode } from '../../yamux/frame.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import { DISREGARD } from '../upstreams/connection-pin.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import { CallHandlers, type CallHandlersOptions, type CallPreamble } from '../rpc/call-handlers.ts'
import { type RelayPreamble, encodeCallPreamble } from './preamble.ts'
import type { RelayTracer } from './relay-span.ts'
import { RelayUpstream, type ServiceUnreachable } from './relay-upstream.ts'
import { RelayedPins } from './relayed-pins.ts'
import { RelayedRequest, type RelayParts, type RelayWorkers } from './relayed-request.ts'

const SHARED_CONFIG = {
  ...DEFAULT_SESSION_CONFIG,
  // One session carries all endpoints, so one of them could use up a limit of its own for all. The
  // limits of the tunnels bound its streams, and the node's budget bounds their bytes.
  streamsMax: Number.POSITIVE_INFINITY,
  heldBytesMax: Number.POSITIVE_INFINITY,
  // Between nodes a silent peer is noticed sooner than by gossip.
  keepAliveIntervalMs: 2_000,
  keepAliveTimeoutMs: 4_000,
  rttIntervalMs: 30_000,
}
const DIALER_CONFIG = { ...SHARED_CONFIG, role: 'client', acceptStreams: false } as const
/** An owner does not know its peer. A node without `reset-codes` reads a code as a plain reset. */
const OWNER_CONFIG = {
  ...SHARED_CONFIG,
  role: 'server',
  acceptStreams: true,
  peerOpensForClients: true,
  peerReadsResetCodes: true,
} as const

/** Where a relay session leads. */
export interface RelayPeer {
  readonly id: string
  /** The peer's gossip port, which carries relay sessions on its TCP side. */
  readonly gossipAddress: string
  /** The preambles that it reads. It gets none newer: it would reset the stream. */
  readonly relayVersion: number
  readonly features: Features<NodeFeature>
}

export interface RelaySessionsOptions {
  readonly nodeId: string
  readonly runtime: MuxShared
  readonly logger: Logger
  /** The upstreams of this node, for requests that others relay here. */
  readonly registry: EndpointRegistry
  readonly metrics: Metrics
  /** Begins to connect to a node's gossip port. What is sent before it is connected waits. */
  readonly dial: (gossipAddress: string) => Transport
  /** Shared with the tunnels, which hold responses as well. */
  readonly budget: HeldBudget
  readonly windowBytesMax: number
  /** How long a session whose peer does not respond keeps its streams. */
  readonly outageTimeoutMs: number
  /** A session or a stream met a limit of this side. */
  readonly limited: (error: YamuxError) => void
  /** Whether members prove by `cluster.secret` that they belong to the cluster. */
  readonly isAuthenticated: boolean
  /** Undefined while tracing is off. */
  readonly tracer?: RelayTracer | undefined
  /** Set in a node with workers. */
  readonly workers?: OtherWorkers | undefined
}

/** The other processes of a node with workers. Nodes relay to any worker. */
export interface OtherWorkers extends Pick<CallHandlersOptions, 'forwardCall' | 'askWorkers'> {
  readonly choice?: RelayWorkers['choice'] | undefined
}

/**
 * The persistent sessions that carry requests between nodes: one for each node that this one relays
 * to, opened with the first request, and one from each node that relays to this one. A session that
 * falls silent only finishes its streams, and the next request opens another.
 */
export class RelaySessions {
  private readonly options: RelaySessionsOptions
  /** Responds to the calls of other nodes. */
  readonly calls: CallHandlers
  private readonly outgoing = new Map<string, OutgoingSession>()
  /** Those of `outgoing`, and those that only finish their streams. */
  private readonly dialled = new Set<OutgoingSession>()
  private readonly incoming = new Set<IncomingSession>()
  /** TCP connections and upgraded ones that others relay here. */
  private readonly connections = new DisappearedClients<ClientConnection>()
  /** For the requests of other nodes. */
  private readonly forNodes: RelayParts
  /** For those of other workers of this node: they go no further. */
  private readonly forWorkers: RelayParts
  private readonly lostWatchers: ((nodeId: string) => void)[] = []
  /** 0 once the node stops. */
  private outageTimeoutMs: number
  private isLeaving = false
  private emptied: (() => void) | undefined

  constructor(options: RelaySessionsOptions) {
    this.options = options
    this.outageTimeoutMs = options.outageTimeoutMs
    const { metrics, registry: upstreams, tracer, workers } = options
    this.calls = new CallHandlers({ ...options, ...workers })
    const { connections, calls } = this
    const shared = { upstreams, pins: new RelayedPins(), connections, tracer, calls }
    const received = metrics.counter(
      'piko_upstreams_relayed_requests_total',
      'Requests and connections that other nodes relayed to this one.',
    )
    const choice = workers?.choice
    const open = (worker: RelayPeer): Stream | undefined => this.openStream(worker, DISREGARD)
    this.forNodes = { ...shared, received, workers: choice && { choice, open } }
    const fromWorkers =
      choice &&
      metrics.counter(
        'piko_workers_relayed_requests_total',
        'Requests and connections that one worker of this node handed to another one.',
      )
    this.forWorkers = { ...shared, received: fromWorkers, workers: undefined }
  }

  /** Requests and connections that other nodes relayed to this one. */
  get receivedCount(): number {
    return this.forNodes.received?.value ?? 0
  }

  /** Calls `lost` whenever a session to a node breaks off, falls silent or cannot be opened. */
  watchLost(lost: (nodeId: string) => void): void {
    this.lostWatchers.push(lost)
  }

  /** Requests and connections in flight to a node. */
  inFlight(nodeId: string): number {
    return this.outgoing.get(nodeId)?.conn.session.streamCount ?? 0
  }

  /** Whether a session leads to the node already. */
  leadsTo(nodeId: string): boolean {
    return this.outgoing.get(nodeId)?.conn.session.canOpen === true
  }

  /** The node as an upstream for one request. */
  upstream(
    peer: RelayPeer,
    preamble: RelayPreamble,
    serviceUnreachable: ServiceUnreachable,
  ): RelayUpstream {
    return new RelayUpstream(this.sessionTo(peer), preamble, serviceUnreachable)
  }

  /** Begins a call of the node; undefined if the session accepts no more streams. */
  openCall(peer: RelayPeer, call: CallPreamble, handler: StreamHandler): Stream | undefined {
    const stream = this.openStream(peer, handler)
    stream?.write(encodeCallPreamble(call))
    return stream
  }

  private openStream(peer: RelayPeer, handler: StreamHandler): Stream | undefined {
    return this.sessionTo(peer).conn.open(handler)
  }

  /** A node opened a session to this one. */
  accept(transport: Transport): void {
    this.begin(transport, this.forNodes)
  }

  /** Another worker of this node opened a session: what it relays goes no further. */
  acceptWorker(transport: Transport): void {
    this.begin(transport, this.forWorkers)
  }

  /** A node is gone or out of reach: its session falls silent now, not at a timeout. */
  drop(nodeId: string): void {
    const error = new YamuxError('closed', 'the node is gone')
    this.outgoing.get(nodeId)?.conn.session.fallSilent(error, performance.now())
  }

  /** The node stops: neither connections whose client is gone nor silent sessions hold it up. */
  leave(): void {
    this.connections.start()
    this.outageTimeoutMs = 0
    for (const { conn } of [...this.incoming, ...this.dialled]) conn.session.endAtSilence()
  }

  /**
   * Lets the other nodes relay nothing more here; resolves when what they relayed is done. They end
   * the sessions themselves: only the side that opens the streams knows that none is on its way.
   */
  async drain(): Promise<void> {
    this.isLeaving = true
    if (this.incoming.size === 0) return
    const done = new Promise<void>((resolve) => {
      this.emptied = resolve
    })
    for (const { conn } of this.incoming) conn.goAway()
    await done
  }

  close(): void {
    this.connections.stop()
    for (const { conn } of [...this.incoming, ...this.dialled]) {
      conn.close(GoAwayCode.normal, new YamuxError('closed'))
    }
  }

  private begin(transport: Transport, parts: RelayParts): void {
    const { runtime, budget, windowBytesMax, limited } = this.options
    const { outageTimeoutMs } = this
    const session = new IncomingSession(
      transport,
      { runtime, config: { ...OWNER_CONFIG, budget, windowBytesMax, outageTimeoutMs } },
      {
        relayed: (stream) => void new RelayedRequest(stream, parts),
        limited,
        closed: (closed) => this.incomingClosed(closed),
      },
    )
    this.incoming.add(session)
    if (this.isLeaving) session.conn.goAway()
  }

  private sessionTo(peer: RelayPeer): OutgoingSession {
    const known = this.outgoing.get(peer.id)
    if (known !== undefined && known.address === peer.gossipAddress && !known.conn.session.peerGone)
      return known
    const { runtime, budget, windowBytesMax, dial, limited, logger } = this.options
    const ofPeer = {
      peerReadsEnded: peer.features.has('ends-in-order'),
      peerReadsResetCodes: peer.features.has('reset-codes'),
      outageTimeoutMs: peer.features.has('outlasts-outages') ? this.outageTimeoutMs : 0,
    }
    const session = new OutgoingSession(
      peer,
      {
        transport: dial(peer.gossipAddress),
        runtime,
        config: { ...DIALER_CONFIG, budget, windowBytesMax, ...ofPeer },
      },
      {
        limited,
        silent: (silent, cause) => this.outgoingSilent(silent, cause),
        resumed: () => logger.info('relay session responds again', { 'node-id': peer.id }),
        closed: (closed, error) => this.outgoingClosed(closed, error),
      },
    )
    this.dialled.add(session)
    this.outgoing.set(peer.id, session)
    return session
  }

  private incomingClosed(session: IncomingSession): void {
    this.incoming.delete(session)
    if (this.incoming.size === 0) this.emptied?.()
  }

  private outgoingSilent(session: OutgoingSession, cause: YamuxError): void {
    const about = { 'node-id': session.nodeId, streams: session.conn.session.streamCount }
    this.options.logger.warn('relay session silent', about)
    this.stopUsing(session, cause)
  }

  private outgoingClosed(session: OutgoingSession, error: YamuxError): void {
    this.dialled.delete(session)
    this.stopUsing(session, error)
    if (isExpected(session, error)) return
    const about = { 'node-id': session.nodeId, reason: describeError(error) }
    this.options.logger.warn('relay session lost', about)
  }

  private stopUsing(session: OutgoingSession, error: YamuxError): void {
    const { nodeId } = session
    if (this.outgoing.get(nodeId) !== session) return
    this.outgoing.delete(nodeId)
    if (!isExpected(session, error)) for (const lost of this.lostWatchers) lost(nodeId)
  }
}

/** Whether this node gave the session up, or its peer had announced that it would. */
function isExpected({ conn }: OutgoingSession, error: YamuxError): boolean {
  return error.code === 'closed' || conn.session.peerGone
}

interface SessionHandler<Session> {
  /** A session or a stream met a limit of this side. */
  limited(error: YamuxError): void
  closed(session: Session, error: YamuxError): void
}

interface OutgoingHandler extends SessionHandler<OutgoingSession> {
  silent(session: OutgoingSession, cause: YamuxError): void
  resumed(): void
}

interface SessionOptions {
  readonly runtime: MuxShared
  readonly config: SessionConfig
}

/** A session from a node that relays to this one: that node opens the streams. */
class IncomingSession implements MuxConnectionHandler {
  readonly conn: MuxConnection
  private readonly handler: SessionHandler<IncomingSession> & { relayed(stream: Stream): void }

  constructor(
    transport: Transport,
    options: SessionOptions,
    handler: SessionHandler<IncomingSession> & { relayed(stream: Stream): void },
  ) {
    this.handler = handler
    this.conn = new MuxConnection(transport, this, options)
  }

  accepted(stream: Stream): void {
    this.handler.relayed(stream)
  }

  peerGoAway(): void {
    // The peer opens the streams: it ends the session when it has no more.
  }

  /** A request that arrives after the outage may have been served elsewhere long ago. */
  silent(): void {
    this.conn.goAway()
  }

  gaveUp(error: YamuxError): void {
    this.handler.limited(error)
  }

  closed(error: YamuxError): void {
    this.handler.limited(error)
    this.handler.closed(this, error)
  }
}

/** A session to a node that this one relays to: this side opens the streams. */
class OutgoingSession implements MuxConnectionHandler {
  readonly nodeId: string
  readonly address: string
  readonly conn: MuxConnection
  private readonly handler: OutgoingHandler

  constructor(
    { id, gossipAddress }: RelayPeer,
    { transport, ...options }: SessionOptions & { readonly transport: Transport },
    handler: OutgoingHandler,
  ) {
    this.nodeId = id
    this.address = gossipAddress
    this.handler = handler
    this.conn = new MuxConnection(transport, this, options)
  }

  accepted(stream: Stream): void {
    stream.reset()
  }

  /** The node leaves: what is in flight to it finishes, and nothing more is relayed to it. */
  peerGoAway(): void {
    this.endWhenIdle()
  }

  silent(cause: YamuxError): void {
    this.handler.silent(this, cause)
  }

  resumed(): void {
    this.handler.resumed()
    this.endWhenIdle()
  }

  gaveUp(error: YamuxError): void {
    this.handler.limited(error)
  }

  closed(error: YamuxError): void {
    this.handler.limited(error)
    this.handler.closed(this, error)
  }

  private endWhenIdle(): void {
    this.conn.whenIdle(() => this.conn.close(GoAwayCode.normal, new YamuxError('closed')))
  }
}
