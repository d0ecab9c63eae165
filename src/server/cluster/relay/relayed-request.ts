import { TRACE_HEADER } from '#core/protocol/piko-headers.ts'
import type { Counter } from '#io/metrics/counter.ts'
import { spliceStreams } from '#io/mux/stream-splice.ts'
import type {
  TrackedConnection,
  AbandonedConnectionReaper,
} from '#io/net/socket/abandoned-connections.ts'
import { formatTraceparent, type SpanContext, withHeader } from '#io/tracing/trace-context.ts'
import type { ClusterNode } from '#core/routing-table/node.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import type { Stream, StreamHandler } from '#core/yamux/session.ts'
import type { EndpointRegistry } from '../../base/upstreams/registry.ts'
import { withConnectionId } from '../../base/upstreams/connection-pin.ts'
import { openStream } from '../../base/upstreams/open-stream.ts'
import type { LocalUpstream, Upstream, ForwardedPolicy } from '../../base/upstreams/upstream.ts'
import type { CallHandlers } from '../rpc/call-handlers.ts'
import { FirstResponseHandler, refuse, type RelayAdmission } from './first-response.ts'
import {
  decodePreamble,
  PREAMBLE_BYTES_MAX,
  RelayVerdict,
  type RelayedPin,
  type RelayPreamble,
} from './preamble.ts'
import type { RelayTracer } from './relay-span.ts'
import type { RelayedPins } from './relayed-pins.ts'
import type { ResumeOffer, ResumeRequest } from '#io/mux/resume/path-request.ts'
import { racePaths } from '../../base/upstreams/race-paths.ts'

/** The node components needed to serve relayed requests. */
export interface RelayDependencies {
  readonly upstreams: EndpointRegistry
  readonly pins: RelayedPins
  readonly admit: RelayAdmission | undefined
  readonly getForwardedPolicy: () => ForwardedPolicy
  /** Tracks relayed TCP and upgraded connections. */
  readonly connections: AbandonedConnectionReaper<TrackedConnection>
  readonly tracer: RelayTracer | undefined
  /** Counts relayed requests and connections, excluding RPCs. */
  readonly receivedCounter: Counter | undefined
  /**
   * The other local workers, for forwarding. Undefined if there are none, or if the request was
   * already forwarded by a worker.
   */
  readonly workers: RelayWorkers | undefined
  readonly calls: Pick<CallHandlers, 'accept'>
}

/** The other local workers, which receive the requests that this worker cannot serve. */
export interface RelayWorkers {
  readonly workerSelector: {
    /** Returns the worker to forward a request to, or undefined to handle it in this process. */
    selectWorker(preamble: RelayPreamble): ClusterNode | undefined
    /** Returns the other workers that have an upstream for the endpoint. */
    listWorkers(routeKey: RouteKey): readonly ClusterNode[]
    /** Whether another worker has a healthy upstream for the endpoint. */
    hasHealthyUpstream(routeKey: RouteKey): boolean
    /** Records that a worker's upstreams could not reach their service. */
    recordServiceFailure(worker: ClusterNode, routeKey: RouteKey): void
  }
  open(worker: ClusterNode): Stream | undefined
  createUpstream(worker: ClusterNode, preamble: RelayPreamble): Upstream
}

/**
 * Handles a request that a peer has relayed to this node, the owner of its endpoint. The request
 * goes to a local upstream or is refused, and is never relayed to another node. If another local
 * worker has the upstream, the bytes are forwarded to that worker unchanged, including the
 * preamble.
 *
 *     relay ── preamble ──▶ pick ── request bytes ──▶ tunnel
 *     relay ◀─ verdict ◀─ first byte or refusal ◀──── tunnel      then spliced
 */
export class RelayedRequest implements StreamHandler {
  private readonly relayStream: Stream
  private readonly dependencies: RelayDependencies
  private buffered = Buffer.alloc(0)
  /** Set while waiting for the first bytes of the request that follows the preamble. */
  private preamble: RelayPreamble | undefined

  constructor(relayStream: Stream, dependencies: RelayDependencies) {
    this.relayStream = relayStream
    this.dependencies = dependencies
    relayStream.attach(this)
  }

  data(bytes: Uint8Array): void {
    this.buffered = Buffer.concat([this.buffered, bytes])
    if (this.preamble !== undefined) return this.dispatchWhenReady(this.preamble)
    const decodeResult = decodePreamble(this.buffered)
    if (decodeResult.kind === 'preamble') {
      const { preamble, byteLength } = decodeResult
      this.relayStream.client = preamble.clientAddress
      if (this.resume(preamble)) return
      this.dependencies.receivedCounter?.inc()
      if (this.forwardToWorker(preamble)) return
      this.relayStream.consumed(byteLength)
      this.buffered = this.buffered.subarray(byteLength)
      if (preamble.pinning?.step === 'over') return this.releasePin(preamble)
      if (preamble.pinning === undefined && preamble.kind !== 'request')
        return this.dispatch(preamble)
      this.preamble = preamble
      this.dispatchWhenReady(preamble)
    } else if (decodeResult.kind === 'call') {
      this.relayStream.consumed(decodeResult.byteLength)
      this.dependencies.calls.accept(
        this.relayStream,
        decodeResult.call,
        this.buffered.subarray(decodeResult.byteLength),
      )
    } else if (decodeResult.kind === 'violation' || this.buffered.length > PREAMBLE_BYTES_MAX) {
      this.relayStream.reset()
    }
  }

  end(): void {
    this.relayStream.reset()
  }

  drain(): void {
    // No backpressure to release, because nothing has been written to the stream yet.
  }

  reset(): void {
    // There is nothing to clean up yet.
  }

  /** Resumes a connection if the preamble asks for that. Returns whether it does. */
  private resume(preamble: RelayPreamble): boolean {
    const { routeKey, pathRequest } = preamble
    if (pathRequest === undefined || !('secret' in pathRequest)) return false
    const { upstreams, workers } = this.dependencies
    const otherWorkers = workers?.workerSelector
      .listWorkers(routeKey)
      .map((worker) => workers.createUpstream(worker, preamble))
    this.relayStream.consumed(this.buffered.length)
    const candidates = [...upstreams.getUpstreams(routeKey), ...(otherWorkers ?? [])]
    void relayResume(this.relayStream, pathRequest, candidates)
    return true
  }

  /** Forwards the request to another worker if one should handle it. Returns whether it did. */
  private forwardToWorker(preamble: RelayPreamble): boolean {
    const { workers } = this.dependencies
    const worker = workers?.workerSelector.selectWorker(preamble)
    const stream = worker && workers?.open(worker)
    if (workers === undefined || worker === undefined || stream === undefined) return false
    stream.client = preamble.clientAddress
    const { handlerA, handlerB } = spliceStreams(this.relayStream, stream)
    stream.attach({
      data: (bytes) => {
        stream.attach(handlerB)
        this.relayStream.isResumePath = stream.isResumePath = bytes[0] === RelayVerdict.path
        const isFailure = bytes[0] === RelayVerdict.declined && preamble.hasTarget !== true
        if (!isFailure) return handlerB.data(bytes)
        workers.workerSelector.recordServiceFailure(worker, preamble.routeKey)
        const verdict = this.hasOtherUpstream(preamble)
          ? RelayVerdict.sibling
          : RelayVerdict.declined
        handlerB.data(Uint8Array.of(verdict, ...bytes.subarray(1)))
      },
      confirmed: () => this.relayStream.confirm(),
      end: () => handlerB.end(),
      drain: () => handlerB.drain(),
      reset: (error) => handlerB.reset(error),
    })
    handlerA.data(this.buffered)
    return true
  }

  /**
   * Whether this node has another upstream for the endpoint that the request could be retried on.
   */
  private hasOtherUpstream({ routeKey, pinning, listenerId }: RelayPreamble): boolean {
    // A pinned connection is bound to one tunnel, and a sticky session to one listener.
    if (pinning?.step === 'pinned' || listenerId !== undefined) return false
    const { upstreams, workers } = this.dependencies
    return (
      upstreams.pick(routeKey) !== undefined ||
      workers?.workerSelector.hasHealthyUpstream(routeKey) === true
    )
  }

  private dispatch(preamble: RelayPreamble): void {
    const {
      routeKey,
      kind,
      pinning,
      trace,
      proxyHeader,
      hasTarget,
      verifiedCaller,
      clientAddress: clientIp,
    } = preamble
    const span =
      trace === undefined ? undefined : this.dependencies.tracer?.startSpan(trace, routeKey)
    const response = new FirstResponseHandler(this.relayStream, {
      kind,
      admit: this.dependencies.admit,
      initialBytes: this.buffered,
      hasOtherUpstream: () => this.hasOtherUpstream(preamble),
      connections: this.dependencies.connections,
      span,
    })
    const upstreams = { pick: () => this.pick(preamble) }
    const forwardedPolicy = this.dependencies.getForwardedPolicy()
    const resumeOffer = preamble.pathRequest as ResumeOffer | undefined
    const request = {
      kind,
      clientIp,
      proxyHeader,
      hasTarget,
      forwardedPolicy,
      resumeOffer,
      verifiedCaller,
    }
    const openResult = openStream(upstreams.pick(), upstreams, request, response)
    if (openResult === undefined) {
      span?.end('no upstream is available for the request')
      return refuse(this.relayStream, RelayVerdict.refused)
    }
    if ('forbidden' in openResult) {
      span?.end(openResult.forbidden)
      return refuse(this.relayStream, RelayVerdict.forbidden, openResult.forbidden)
    }
    const { stream, upstream } = openResult
    const parentSpan = kind === 'request' ? (span?.context ?? trace) : undefined
    response.splice(stream, this.injectAgentHeaders(upstream, stream, { pinning, parentSpan }), {
      upstream,
      stripsLateTrailers:
        preamble.hasLateTrailers === true && upstream.supportsLateTrailers !== true,
    })
  }

  private pick({ routeKey, pinning, listenerId }: RelayPreamble): LocalUpstream | undefined {
    const { upstreams, pins } = this.dependencies
    if (pinning !== undefined) return upstreams.pickMatching(routeKey, pins.createFilter(pinning))
    if (listenerId !== undefined) return upstreams.pickListener(routeKey, listenerId)
    return upstreams.pick(routeKey) ?? upstreams.pickEjected(routeKey)
  }

  private releasePin(preamble: RelayPreamble): void {
    const upstream = this.pick(preamble)
    if (upstream !== undefined)
      this.dependencies.pins.unpin(upstream, preamble.pinning?.connectionId ?? '')
    refuse(this.relayStream, RelayVerdict.refused)
  }

  /**
   * Dispatches the request once enough of it has arrived. The first bytes are normally enough. If
   * headers must be injected for the agent, the whole request line is needed.
   */
  private dispatchWhenReady(preamble: RelayPreamble): void {
    const needsHeaders = preamble.pinning !== undefined || preamble.trace !== undefined
    if (needsHeaders ? this.buffered.includes('\r\n') : this.buffered.length > 0)
      this.dispatch(preamble)
  }

  /** Inserts any headers for the agent, and returns the request bytes that remain to be spliced. */
  private injectAgentHeaders(
    upstream: LocalUpstream,
    tunnel: Stream,
    { pinning, parentSpan }: AgentHeaders,
  ): Uint8Array {
    const { buffered } = this
    const connectionId = pinning?.connectionId
    if (connectionId !== undefined) this.dependencies.pins.pin(upstream, connectionId)
    const sendsConnectionId =
      connectionId !== undefined && upstream.announcement.features.has('connection-id')
    const sendsTraceparent = parentSpan !== undefined && upstream.supportsTracing === true
    if (!sendsConnectionId && !sendsTraceparent) return buffered
    const lineEnd = buffered.indexOf('\r\n') + 2
    let line = buffered.toString('latin1', 0, lineEnd)
    if (sendsTraceparent) line = withHeader(line, TRACE_HEADER, formatTraceparent(parentSpan))
    if (sendsConnectionId) line = withConnectionId(line, connectionId)
    tunnel.write(Buffer.from(line, 'latin1'))
    this.relayStream.consumed(lineEnd)
    return buffered.subarray(lineEnd)
  }
}

/** Handles a peer's request to resume a connection through this node's tunnels or workers. */
async function relayResume(
  relayStream: Stream,
  request: ResumeRequest,
  upstreams: readonly Upstream[],
): Promise<void> {
  const controller = new AbortController()
  const cancel = (): void => controller.abort()
  relayStream.attach({ data: cancel, end: cancel, drain: () => {}, reset: cancel })
  const { signal } = controller
  const result = await racePaths(upstreams, { request, clientIp: relayStream.client, signal })
  if ('refused' in result) {
    if (result.refused === 'unavailable') return relayStream.reset()
    const verdict = result.refused === 'denied' ? RelayVerdict.forbidden : RelayVerdict.refused
    return refuse(relayStream, verdict, result.reason)
  }
  if (signal.aborted || result.stream.isClosed) {
    result.stream.reset()
    return relayStream.reset()
  }
  relayStream.isResumePath = true
  relayStream.write(Uint8Array.of(RelayVerdict.path))
  spliceStreams(relayStream, result.stream)
}

interface AgentHeaders {
  readonly pinning: RelayedPin | undefined
  /** The parent span for the agent's spans. */
  readonly parentSpan: SpanContext | undefined
}
