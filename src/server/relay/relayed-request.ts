import { TRACE_FIELD } from '../../protocol/header-fields.ts'
import type { Counter } from '../../metrics/counter.ts'
import { spliceStreams } from '../../mux/stream-splice.ts'
import type { ClientConnection, DisappearedClients } from '../../net/socket/disappeared-clients.ts'
import { formatTraceparent, type SpanContext, withField } from '../../tracing/trace-context.ts'
import type { ClusterNode } from '../../cluster/node.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import type { Stream, StreamHandler } from '../../yamux/session.ts'
import type { EndpointRegistry } from '../upstreams/registry.ts'
import { withConnectionId } from '../upstreams/connection-pin.ts'
import { openStream } from '../upstreams/open-stream.ts'
import type { LocalUpstream } from '../upstreams/upstream.ts'
import type { CallHandlers } from '../rpc/call-handlers.ts'
import { FirstResponse, refuse } from './first-response.ts'
import {
  decodePreamble,
  PREAMBLE_BYTES_MAX,
  RelayVerdict,
  type RelayedPin,
  type RelayPreamble,
} from './preamble.ts'
import type { RelayTracer } from './relay-span.ts'
import type { RelayedPins } from './relayed-pins.ts'

/** The parts of the node that take what other nodes relay to it. */
export interface RelayParts {
  readonly upstreams: EndpointRegistry
  readonly pins: RelayedPins
  /** Gets the request while it is a connection: one of TCP, or an upgraded one. */
  readonly connections: DisappearedClients<ClientConnection>
  readonly tracer: RelayTracer | undefined
  /** Counts requests and connections, not calls. */
  readonly received: Counter | undefined
  /** Undefined: no other process of this node serves, or the request comes from one of them. */
  readonly workers: RelayWorkers | undefined
  readonly calls: Pick<CallHandlers, 'accept'>
}

/** The other workers of this node, which get what this one cannot serve. */
export interface RelayWorkers {
  readonly choice: {
    /** The worker that gets a request; undefined: this one keeps it. */
    workerFor(preamble: RelayPreamble): ClusterNode | undefined
    /** Whether another worker may reach a service of the endpoint. */
    hasSound(routeKey: RouteKey): boolean
    /** A worker's upstreams could not reach their service. */
    declined(worker: ClusterNode, routeKey: RouteKey): void
  }
  open(worker: ClusterNode): Stream | undefined
}

/**
 * A request that another node relays to this one, the owner of its endpoint. It goes to a local
 * upstream or is refused; it never leaves this node again. Only another worker of the node, if it
 * has the upstream, gets the bytes as they came, the preamble included.
 *
 *     relay ── preamble ──▶ pick ── request bytes ──▶ tunnel
 *     relay ◀─ verdict ◀─ first byte or refusal ◀──── tunnel      then spliced
 */
export class RelayedRequest implements StreamHandler {
  private readonly relay: Stream
  private readonly parts: RelayParts
  private held = Buffer.alloc(0)
  /** Set while a request waits for its first bytes. */
  private preamble: RelayPreamble | undefined

  constructor(relay: Stream, parts: RelayParts) {
    this.relay = relay
    this.parts = parts
    relay.attach(this)
  }

  data(bytes: Uint8Array): void {
    this.held = Buffer.concat([this.held, bytes])
    if (this.preamble !== undefined) return this.handOverWithStart(this.preamble)
    const progress = decodePreamble(this.held)
    if (progress.kind === 'preamble') {
      const { preamble, byteLength } = progress
      this.parts.received?.inc()
      this.relay.client = preamble.clientAddress
      if (this.passOn(preamble)) return
      this.relay.consumed(byteLength)
      this.held = this.held.subarray(byteLength)
      if (preamble.pinning?.step === 'over') return this.endPin(preamble)
      if (preamble.pinning === undefined && preamble.kind !== 'request')
        return this.handOver(preamble)
      this.preamble = preamble
      this.handOverWithStart(preamble)
    } else if (progress.kind === 'call') {
      this.relay.consumed(progress.byteLength)
      this.parts.calls.accept(this.relay, progress.call, this.held.subarray(progress.byteLength))
    } else if (progress.kind === 'violation' || this.held.length > PREAMBLE_BYTES_MAX) {
      this.relay.reset()
    }
  }

  end(): void {
    this.relay.reset()
  }

  drain(): void {
    // Nothing was written yet.
  }

  reset(): void {
    // Nothing was begun yet.
  }

  /** False: no other worker gets the request. */
  private passOn(preamble: RelayPreamble): boolean {
    const { workers } = this.parts
    const worker = workers?.choice.workerFor(preamble)
    const stream = worker && workers?.open(worker)
    if (workers === undefined || worker === undefined || stream === undefined) return false
    stream.client = preamble.clientAddress
    const { fromA, fromB } = spliceStreams(this.relay, stream)
    stream.attach({
      data: (bytes) => {
        stream.attach(fromB)
        const isFailure = bytes[0] === RelayVerdict.declined && preamble.hasTarget !== true
        if (!isFailure) return fromB.data(bytes)
        workers.choice.declined(worker, preamble.routeKey)
        const verdict = this.hasSibling(preamble) ? RelayVerdict.sibling : RelayVerdict.declined
        fromB.data(Uint8Array.of(verdict, ...bytes.subarray(1)))
      },
      end: () => fromB.end(),
      drain: () => fromB.drain(),
      reset: (error) => fromB.reset(error),
    })
    fromA.data(this.held)
    return true
  }

  /** Whether another upstream of this node may reach its service. */
  private hasSibling({ routeKey, pinning, listenerId }: RelayPreamble): boolean {
    // A login that was begun belongs to one tunnel, and a session to one listener.
    if (pinning?.step === 'pinned' || listenerId !== undefined) return false
    const { upstreams, workers } = this.parts
    return upstreams.pick(routeKey) !== undefined || workers?.choice.hasSound(routeKey) === true
  }

  private handOver(preamble: RelayPreamble): void {
    const { routeKey, kind, pinning, trace, proxyHeader, hasTarget } = preamble
    const span = trace === undefined ? undefined : this.parts.tracer?.begin(trace, routeKey)
    const response = new FirstResponse(this.relay, {
      kind,
      start: this.held,
      hasSibling: () => this.hasSibling(preamble),
      connections: this.parts.connections,
      span,
    })
    const upstreams = { pick: () => this.pick(preamble) }
    const request = { kind, namedAddress: preamble.clientAddress, proxyHeader, hasTarget }
    const opened = openStream(upstreams.pick(), upstreams, request, response)
    if (opened === undefined) {
      span?.ended('no upstream takes the request')
      return refuse(this.relay, RelayVerdict.refused)
    }
    if ('forbidden' in opened) {
      span?.ended(opened.forbidden)
      return refuse(this.relay, RelayVerdict.forbidden, opened.forbidden)
    }
    const { stream, upstream } = opened
    const cause = kind === 'request' ? (span?.context ?? trace) : undefined
    response.join(stream, this.requestFor(upstream, stream, { pinning, cause }), {
      upstream,
      makesPlain: preamble.hasLateTrailers === true && upstream.readsLateTrailers !== true,
    })
  }

  private pick({ routeKey, pinning, listenerId }: RelayPreamble): LocalUpstream | undefined {
    const { upstreams, pins } = this.parts
    if (pinning !== undefined) return upstreams.pickFit(routeKey, pins.fitFor(pinning))
    if (listenerId !== undefined) return upstreams.pickListener(routeKey, listenerId)
    return upstreams.pick(routeKey) ?? upstreams.pickEjected(routeKey)
  }

  private endPin(preamble: RelayPreamble): void {
    const upstream = this.pick(preamble)
    if (upstream !== undefined)
      this.parts.pins.ended(upstream, preamble.pinning?.connectionId ?? '')
    refuse(this.relay, RelayVerdict.refused)
  }

  /** Waits for the method, and for the whole request line if fields for the agent follow it. */
  private handOverWithStart(preamble: RelayPreamble): void {
    const getsFields = preamble.pinning !== undefined || preamble.trace !== undefined
    if (getsFields ? this.held.includes('\r\n') : this.held.length > 0) this.handOver(preamble)
  }

  /** The bytes of the request that are still to be spliced. */
  private requestFor(
    upstream: LocalUpstream,
    tunnel: Stream,
    { pinning, cause }: FieldsForAgent,
  ): Uint8Array {
    const { held } = this
    const connectionId = pinning?.connectionId
    if (connectionId !== undefined) this.parts.pins.began(upstream, connectionId)
    const namesConnection =
      connectionId !== undefined && upstream.agent.features.has('connection-id')
    const namesCause = cause !== undefined && upstream.readsTrace === true
    if (!namesConnection && !namesCause) return held
    const lineEnd = held.indexOf('\r\n') + 2
    let line = held.toString('latin1', 0, lineEnd)
    if (namesCause) line = withField(line, TRACE_FIELD, formatTraceparent(cause))
    if (namesConnection) line = withConnectionId(line, connectionId)
    tunnel.write(Buffer.from(line, 'latin1'))
    this.relay.consumed(lineEnd)
    return held.subarray(lineEnd)
  }
}

interface FieldsForAgent {
  readonly pinning: RelayedPin | undefined
  /** The span that the agent's belong to. */
  readonly cause: SpanContext | undefined
}
