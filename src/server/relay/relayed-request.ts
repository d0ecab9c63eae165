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

/** The node components needed to serve relayed requests. */
export interface RelayParts {
  readonly upstreams: EndpointRegistry
  readonly pins: RelayedPins
  /** Tracks relayed TCP and upgraded connections. */
  readonly connections: DisappearedClients<ClientConnection>
  readonly tracer: RelayTracer | undefined
  /** Counts relayed requests and connections, excluding RPCs. */
  readonly received: Counter | undefined
  /** Undefined if the node has no other workers, or if the request came from one of them. */
  readonly workers: RelayWorkers | undefined
  readonly calls: Pick<CallHandlers, 'accept'>
}

/** The other local workers, which receive the requests that this worker cannot serve. */
export interface RelayWorkers {
  readonly choice: {
    /** Returns the worker to forward a request to, or undefined to handle it in this process. */
    workerFor(preamble: RelayPreamble): ClusterNode | undefined
    /** Whether another worker has a healthy upstream for the endpoint. */
    hasSound(routeKey: RouteKey): boolean
    /** Records that a worker's upstreams could not reach their service. */
    declined(worker: ClusterNode, routeKey: RouteKey): void
  }
  open(worker: ClusterNode): Stream | undefined
}

/**
 * Handles a request that a peer has relayed to this node, the owner of its endpoint. The request
 * goes to a local upstream or is refused, and is never relayed to another node. If another local
 * worker has the upstream, the bytes are forwarded to it unchanged, including the preamble.
 *
 *     relay ── preamble ──▶ pick ── request bytes ──▶ tunnel
 *     relay ◀─ verdict ◀─ first byte or refusal ◀──── tunnel      then spliced
 */
export class RelayedRequest implements StreamHandler {
  private readonly relay: Stream
  private readonly parts: RelayParts
  private held = Buffer.alloc(0)
  /** Set while waiting for the first bytes of the request that follows the preamble. */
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
    // Nothing has been written yet.
  }

  reset(): void {
    // There is nothing to clean up yet.
  }

  /** Forwards the request to another worker if one should handle it. Returns whether it did. */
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

  /** Whether another upstream on this node may be able to reach the service. */
  private hasSibling({ routeKey, pinning, listenerId }: RelayPreamble): boolean {
    // A pinned connection is bound to one tunnel, and a sticky session to one listener.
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

  /**
   * Dispatches the request once its method has arrived, or its whole request line if headers for
   * the agent must be inserted after it.
   */
  private handOverWithStart(preamble: RelayPreamble): void {
    const getsFields = preamble.pinning !== undefined || preamble.trace !== undefined
    if (getsFields ? this.held.includes('\r\n') : this.held.length > 0) this.handOver(preamble)
  }

  /** Inserts any headers for the agent, and returns the request bytes that remain to be spliced. */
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
  /** The parent span for the agent's spans. */
  readonly cause: SpanContext | undefined
}
