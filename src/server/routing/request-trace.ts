import { TRACE_FIELD } from '../../protocol/header-fields.ts'
import { RequestAttributes } from '../../tracing/request-attributes.ts'
import { epochOffsetMs, newSpanId, newTraceId, type SpanAttributes } from '../../tracing/span.ts'
import type { Span } from '../../tracing/span.ts'
import { ReturnedCall, spansOf } from '../../tracing/returned-spans.ts'
import type { Sampler } from '../../tracing/sampler.ts'
import {
  type SpanContext,
  formatTraceparent,
  type TraceParent,
  withField,
  withTraceparent,
} from '../../tracing/trace-context.ts'
import type { EdgeRequest } from '../edge/edge-request.ts'
import type { Upstream, UpstreamSearch } from '../upstreams/upstream.ts'
import type { Outcome } from './client-exchange.ts'

/** The values that the semantic conventions have for each protocol. */
const PROTOCOL_VERSIONS = { 'HTTP/1.0': '1.0', 'HTTP/1.1': '1.1', 'HTTP/2.0': '2' } as const

/** Takes the spans of requests, and those that agents sent for them. */
export interface RequestSpanSink {
  add(span: Span, isOfAgent?: boolean): void
}

interface RequestTracerOptions {
  readonly nodeId: string
  /** Of the proxy port. */
  readonly scheme: 'http' | 'https'
  readonly sampler: Pick<Sampler, 'sample'>
  readonly spans: RequestSpanSink
}

/** Begins the traces of the requests that are recorded. */
export class RequestTracer {
  private readonly options: RequestTracerOptions
  private readonly attributes: Attributes

  constructor(options: RequestTracerOptions) {
    const { nodeId, scheme } = options
    this.options = options
    this.attributes = {
      node: new RequestAttributes({ 'piko.node': nodeId, 'url.scheme': scheme }),
      agent: new RequestAttributes(),
    }
  }

  /** Undefined: the request is not recorded. */
  begin(request: EdgeRequest, search: UpstreamSearch, startedMs: number): RequestTrace | undefined {
    const { sampler, spans } = this.options
    const sampled = sampler.sample(request.fields, search.clientAddress)
    if (sampled === undefined) return undefined
    const { parent } = sampled
    const { attributes } = this
    return new RequestTrace({ request, search, startedMs, parent, attributes, spans })
  }
}

/** The attributes that the request spans of this node and of agents have in common. */
interface Attributes {
  readonly node: RequestAttributes
  readonly agent: RequestAttributes
}

interface RequestTraceOptions {
  readonly request: EdgeRequest
  readonly search: UpstreamSearch
  readonly startedMs: number
  readonly parent: TraceParent | undefined
  readonly attributes: Attributes
  readonly spans: RequestSpanSink
}

/**
 * The spans of a recorded request on the node that its client asked:
 *
 *     proxy ─┬─ attempt 1    failed
 *            └─ attempt 2 ── what the upstream does: relay, agent, service
 *
 * An attempt has its id before its upstream is chosen, so that a relay can carry it.
 */
export class RequestTrace {
  private readonly options: RequestTraceOptions
  private readonly offsetMs = epochOffsetMs()
  private readonly context: SpanContext
  /** The attempt that is being made, or comes next. */
  attempt: SpanContext
  private attemptCount = 0
  /** Of the attempt; undefined: none is being made. */
  private startMs: number | undefined
  /** When the upstream was sent the request; undefined: its agent has nothing more to tell. */
  private sentMs: number | undefined
  private endMs: number | undefined
  /** The agent's report of its call, which follows the response. */
  private returned: ReturnedCall | undefined
  private isOver = false

  constructor(options: RequestTraceOptions) {
    this.options = options
    const traceId = options.parent?.traceId ?? newTraceId()
    this.context = { traceId, spanId: newSpanId() }
    this.attempt = { traceId, spanId: newSpanId() }
  }

  get traceId(): string {
    return this.context.traceId
  }

  /** An upstream has taken the request. Returns the head that it gets. */
  attempted(head: string, upstream: Upstream): string {
    const { options, attempt } = this
    this.startMs = this.nowMs()
    this.sentMs = this.startMs
    this.endMs = undefined
    this.attemptCount += 1
    this.returned = undefined
    if (head === '') return head
    // An agent writes the `traceparent` for its service itself.
    if (upstream.readsTrace === true)
      return withField(head, TRACE_FIELD, formatTraceparent(attempt))
    return withTraceparent(head, attempt, options.parent !== undefined)
  }

  /** The attempt has failed, and another may follow. */
  failed(reason: string): void {
    this.endAttempt(0, reason)
    this.attempt = { traceId: this.traceId, spanId: newSpanId() }
  }

  /** The upstream has sent its whole response. */
  responded(): void {
    this.endMs ??= this.nowMs()
  }

  /** Bytes after the response. False: they are not the spans of an agent. */
  received(bytes: Uint8Array): boolean {
    const { sentMs, options } = this
    if (sentMs === undefined) return false
    this.returned ??= new ReturnedCall()
    const call = this.returned.push(bytes)
    if (call === 'more') return true
    this.sentMs = undefined
    if (call === undefined) return false
    // Both directions are assumed to take the same time.
    const startMs = sentMs + Math.max(0, (this.nowMs() - sentMs - call.durationMs) / 2)
    const { endpointId = '', method } = options.request
    const request = { traceId: this.traceId, startMs, endpointId, method }
    for (const span of spansOf(call, request, options.attributes.agent)) {
      options.spans.add(span, true)
    }
    return true
  }

  /** The client has its response or connection, or is gone. Only the first call counts. */
  ended(outcome: Outcome): void {
    if (this.isOver) return
    this.isOver = true
    const { request, attributes, parent, startedMs, spans } = this.options
    const { status, reason } = outcome
    const error = status >= 500 ? (reason ?? `status ${status}`) : reason
    this.endAttempt(status, error)
    spans.add({
      traceId: this.context.traceId,
      spanId: this.context.spanId,
      parentId: parent?.spanId ?? '',
      name: request.target === '' ? request.protocol : attributes.node.nameOf(request.method),
      kind: 'server',
      startMs: startedMs + this.offsetMs,
      endMs: this.nowMs(),
      common: this.common(status),
      attributes: this.outcomeAttributes(outcome),
      error,
    })
  }

  /** `status` is 0 without a response. */
  private endAttempt(status: number, error: string | undefined): void {
    const { startMs, attemptCount, options, attempt } = this
    if (startMs === undefined) return
    this.startMs = undefined
    options.spans.add({
      traceId: attempt.traceId,
      spanId: attempt.spanId,
      parentId: this.context.spanId,
      name: `attempt ${attemptCount}`,
      kind: 'client',
      startMs,
      endMs: this.endMs ?? this.nowMs(),
      common: this.common(status),
      attributes: attemptCount > 1 ? { 'http.request.resend_count': attemptCount - 1 } : {},
      error,
    })
  }

  /** 0 without a response. */
  private common(status: number): SpanAttributes {
    const { request, attributes } = this.options
    const { endpointId = '', method } = request
    return attributes.node.of({ endpointId, method, status })
  }

  private outcomeAttributes({ request, attempts }: Outcome): SpanAttributes {
    const query = request.target.indexOf('?')
    const attributes: Record<string, string | number> = {
      'piko.attempts': attempts,
      'url.path': query === -1 ? request.target : request.target.slice(0, query),
      'server.address': request.host,
      'client.address': this.options.search.namedAddress,
    }
    // The version of a TLS connection that passes through is between its ends.
    if (request.protocol !== 'TLS' && request.protocol !== 'TCP') {
      attributes['network.protocol.version'] = PROTOCOL_VERSIONS[request.protocol]
    }
    return attributes
  }

  private nowMs(): number {
    return performance.now() + this.offsetMs
  }
}
