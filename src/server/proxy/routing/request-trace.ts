import { redactTarget } from '#io/log/redaction.ts'
import { TRACE_HEADER } from '#core/protocol/piko-headers.ts'
import { RequestAttributes } from '#io/tracing/request-attributes.ts'
import { epochOffsetMs, newSpanId, newTraceId, type SpanAttributes } from '#io/tracing/span.ts'
import type { Span } from '#io/tracing/span.ts'
import { ServiceCallParser, buildAgentSpans } from '#io/tracing/returned-spans.ts'
import type { Sampler } from '#io/tracing/sampler.ts'
import {
  type SpanContext,
  formatTraceparent,
  type TraceParent,
  withHeader,
  withTraceparent,
} from '#io/tracing/trace-context.ts'
import { type EdgeRequest, methodLabel } from '../../ingress/edge/edge-request.ts'
import type { Upstream, UpstreamSearch } from '../../base/upstreams/upstream.ts'
import type { Outcome } from './client-exchange.ts'

/** The OpenTelemetry semantic convention value for each protocol version. */
const PROTOCOL_VERSIONS = { 'HTTP/1.0': '1.0', 'HTTP/1.1': '1.1', 'HTTP/2.0': '2' } as const

/** Receives request spans, including those reported by agents. */
export interface RequestSpanSink {
  add(span: Span, isFromAgent?: boolean): void
}

interface RequestTracerOptions {
  readonly nodeId: string
  /** The proxy port's scheme. */
  readonly scheme: 'http' | 'https'
  readonly sampler: Pick<Sampler, 'sample'>
  readonly spans: RequestSpanSink
}

/** Starts traces for sampled requests. */
export class RequestTracer {
  private readonly options: RequestTracerOptions
  private readonly attributes: TraceAttributes

  constructor(options: RequestTracerOptions) {
    const { nodeId, scheme } = options
    this.options = options
    this.attributes = {
      node: new RequestAttributes({ 'piko.node': nodeId, 'url.scheme': scheme }),
      agent: new RequestAttributes(),
    }
  }

  /** Starts a trace for the request. Returns undefined if the request is not sampled. */
  begin(request: EdgeRequest, search: UpstreamSearch, startedMs: number): RequestTrace | undefined {
    const { sampler, spans } = this.options
    const samplingResult = sampler.sample(request.headers, search.clientAddress)
    if (samplingResult === undefined) return undefined
    const { parent } = samplingResult
    const { attributes } = this
    return new RequestTrace({ request, search, startedMs, parent, attributes, spans })
  }
}

/** The shared attributes for this node's request spans and for agents' spans. */
interface TraceAttributes {
  readonly node: RequestAttributes
  readonly agent: RequestAttributes
}

interface RequestTraceOptions {
  readonly request: EdgeRequest
  readonly search: UpstreamSearch
  readonly startedMs: number
  readonly parent: TraceParent | undefined
  readonly attributes: TraceAttributes
  readonly spans: RequestSpanSink
}

/**
 * The spans of a sampled request, on the node that received it from the client:
 *
 *     proxy ─┬─ attempt 1    failed
 *            └─ attempt 2 ── what the upstream does: relay, agent, service
 *
 * An attempt's span id is assigned before its upstream is chosen, so that a relay can propagate it.
 */
export class RequestTrace {
  private readonly options: RequestTraceOptions
  private readonly offsetMs = epochOffsetMs()
  private readonly context: SpanContext
  /** The span context of the current or next attempt. */
  attemptContext: SpanContext
  private attemptCount = 0
  /** When the current attempt started. Undefined if none is in progress. */
  private startMs: number | undefined
  /**
   * When the request was sent to the upstream. Undefined once no more spans are expected from the
   * agent.
   */
  private sentMs: number | undefined
  private endMs: number | undefined
  /** Parses the agent's report of its call to the service, which follows the response. */
  private agentReportParser: ServiceCallParser | undefined
  private hasEnded = false

  constructor(options: RequestTraceOptions) {
    this.options = options
    const traceId = options.parent?.traceId ?? newTraceId()
    this.context = { traceId, spanId: newSpanId() }
    this.attemptContext = { traceId, spanId: newSpanId() }
  }

  get traceId(): string {
    return this.context.traceId
  }

  /** Starts an attempt's span. Returns the head with the trace context added. */
  startAttempt(head: string, upstream: Upstream): string {
    const { options, attemptContext } = this
    this.startMs = this.nowMs()
    this.sentMs = this.startMs
    this.endMs = undefined
    this.attemptCount += 1
    this.agentReportParser = undefined
    if (head === '') return head
    // An agent that supports tracing writes the `traceparent` for its service itself.
    if (upstream.supportsTracing === true)
      return withHeader(head, TRACE_HEADER, formatTraceparent(attemptContext))
    return withTraceparent(head, attemptContext, options.parent !== undefined)
  }

  /** Ends the current attempt as failed, and prepares for the next. */
  failed(reason: string): void {
    this.endAttempt(0, reason)
    this.attemptContext = { traceId: this.traceId, spanId: newSpanId() }
  }

  /** Records that the upstream has sent its complete response. */
  onResponse(): void {
    this.endMs ??= this.nowMs()
  }

  /** Parses bytes that follow the response. Returns false if they are not agent spans. */
  received(bytes: Uint8Array): boolean {
    const { sentMs, options } = this
    if (sentMs === undefined) return false
    this.agentReportParser ??= new ServiceCallParser()
    const serviceCall = this.agentReportParser.push(bytes)
    if (serviceCall === 'more') return true
    this.sentMs = undefined
    if (serviceCall === undefined) return false
    // Estimate when the agent's span started, assuming equal latency to and from the agent.
    const startMs = sentMs + Math.max(0, (this.nowMs() - sentMs - serviceCall.durationMs) / 2)
    const { endpointId = '' } = options.request
    const method = methodLabel(options.request)
    const request = { traceId: this.traceId, startMs, endpointId, method }
    for (const span of buildAgentSpans(serviceCall, request, options.attributes.agent)) {
      options.spans.add(span, true)
    }
    return true
  }

  /**
   * Ends the trace once the client has its response or connection, or has disconnected. Only the
   * first call has an effect.
   */
  ended(outcome: Outcome): void {
    if (this.hasEnded) return
    this.hasEnded = true
    const { request, attributes, parent, startedMs, spans } = this.options
    const { status, reason } = outcome
    const error = status >= 500 ? (reason ?? `status ${status}`) : reason
    this.endAttempt(status, error)
    spans.add({
      traceId: this.context.traceId,
      spanId: this.context.spanId,
      parentId: parent?.spanId ?? '',
      name: request.target === '' ? request.protocol : attributes.node.getSpanName(request.method),
      kind: 'server',
      startMs: startedMs + this.offsetMs,
      endMs: this.nowMs(),
      sharedAttributes: this.commonAttributes(status),
      attributes: this.outcomeAttributes(outcome),
      error,
    })
  }

  /** Ends the current attempt's span. `status` is 0 if there was no response. */
  private endAttempt(status: number, error: string | undefined): void {
    const { startMs, attemptCount, options, attemptContext } = this
    if (startMs === undefined) return
    this.startMs = undefined
    options.spans.add({
      traceId: attemptContext.traceId,
      spanId: attemptContext.spanId,
      parentId: this.context.spanId,
      name: `attempt ${attemptCount}`,
      kind: 'client',
      startMs,
      endMs: this.endMs ?? this.nowMs(),
      sharedAttributes: this.commonAttributes(status),
      attributes: attemptCount > 1 ? { 'http.request.resend_count': attemptCount - 1 } : {},
      error,
    })
  }

  /**
   * Returns the attributes shared by request and attempt spans. `status` is 0 if there was no
   * response.
   */
  private commonAttributes(status: number): SpanAttributes {
    const { request, attributes } = this.options
    const { endpointId = '' } = request
    return attributes.node.get({ endpointId, method: methodLabel(request), status })
  }

  private outcomeAttributes({ request, attempts }: Outcome): SpanAttributes {
    const attributes: Record<string, string | number> = {
      'piko.attempts': attempts,
      'url.path': redactTarget(request.target),
      'server.address': request.host,
      'client.address': this.options.search.clientIp,
    }
    // Piko cannot see the protocol version inside a TLS or TCP connection.
    if (request.protocol !== 'TLS' && request.protocol !== 'TCP') {
      attributes['network.protocol.version'] = PROTOCOL_VERSIONS[request.protocol]
    }
    return attributes
  }

  private nowMs(): number {
    return performance.now() + this.offsetMs
  }
}
