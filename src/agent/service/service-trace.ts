import { TRACE_FIELD } from '../../protocol/header-fields.ts'
import { type Fields, fieldValue, isField, withoutField } from '../../http/fields.ts'
import type { RequestHead } from '../../http1/head/head-parser.ts'
import { RequestAttributes } from '../../tracing/request-attributes.ts'
import { formatServiceCall, type ServiceCall, spansOf } from '../../tracing/returned-spans.ts'
import type { Sampler } from '../../tracing/sampler.ts'
import { epochOffsetMs, newSpanId, newTraceId, type SpanSink } from '../../tracing/span.ts'
import {
  formatTraceparent,
  parseTraceparent,
  type SpanContext,
} from '../../tracing/trace-context.ts'

const NOTHING = new Uint8Array(0)

/** The collector of an agent that exports its spans itself, and the requests that it chooses. */
export interface AgentCollector {
  readonly spans: SpanSink
  readonly sampler: Pick<Sampler, 'sample'>
}

export interface ServiceTracerOptions {
  /** Undefined: the spans go to the node. */
  readonly collector: AgentCollector | undefined
  readonly endpointId: string
  readonly service: { readonly host: string; readonly port: number }
}

/** Begins the traces of the recorded requests to one service. */
export class ServiceTracer {
  private readonly collector: AgentCollector | undefined
  private readonly target: Target

  constructor({ collector, endpointId, service }: ServiceTracerOptions) {
    this.collector = collector
    this.target = { endpointId, service, attributes: new RequestAttributes() }
  }

  /**
   * Removes the node's field from the head. Undefined: the request is not recorded. An agent with a
   * collector may record a request that the node does not.
   */
  begin(head: RequestHead, isUpgrade: boolean): ServiceTrace | undefined {
    const { collector, target } = this
    const value = fieldValue(head.fields, TRACE_FIELD)
    if (value === undefined) {
      const sampled = collector?.sampler.sample(head.fields, '')
      if (collector === undefined || sampled === undefined) return undefined
      return new ServiceTrace(sampled.parent, { head, target, sink: collector.spans })
    }
    head.fields = withoutField(head.fields, TRACE_FIELD)
    const parent = parseTraceparent(value)
    if (parent === undefined) return undefined
    if (collector === undefined && isUpgrade) {
      // After the response there may be bytes of the other protocol.
      head.fields = withCause(head.fields, parent)
      return undefined
    }
    return new ServiceTrace(parent, { head, target, sink: collector?.spans })
  }
}

interface TracedResponse {
  /** 0 without a response. */
  readonly status: number
  /** Why the response is the agent's own, or incomplete. */
  readonly error?: string | undefined
}

interface ServiceTraceOptions {
  readonly head: RequestHead
  readonly target: Target
  readonly sink: SpanSink | undefined
}

/**
 * The two spans of a recorded request at the agent: `agent`, and below it `service`, which is the
 * parent of the service's own. They go to the collector, or to the node after the response.
 */
export class ServiceTrace {
  readonly traceId: string
  private readonly parent: SpanContext | undefined
  private readonly options: ServiceTraceOptions
  private readonly agentId = newSpanId()
  private readonly serviceId = newSpanId()
  private readonly startedMs = performance.now()
  private isOver = false

  constructor(parent: SpanContext | undefined, options: ServiceTraceOptions) {
    this.traceId = parent?.traceId ?? newTraceId()
    this.parent = parent
    this.options = options
  }

  /** Whether the node waits for the spans, after a response with an end of its own. */
  get isReturned(): boolean {
    return this.options.sink === undefined
  }

  /** The fields of the request for the service. */
  fieldsOf(fields: Readonly<Fields>): Fields {
    return withCause(fields, { traceId: this.traceId, spanId: this.serviceId })
  }

  /** The whole response has come. Returns what follows it on the stream. */
  responded(response: TracedResponse): Uint8Array {
    if (!this.isReturned) this.ended(response)
    this.isOver = true
    return this.isReturned ? formatServiceCall(this.callOf(response)) : NOTHING
  }

  /** The request is over. Without a response the spans reach a collector only. */
  ended(response: TracedResponse): void {
    const { sink, target, head } = this.options
    if (this.isOver) return
    this.isOver = true
    if (sink === undefined) return
    const { traceId, startedMs } = this
    const { endpointId } = target
    const startMs = startedMs + epochOffsetMs()
    const request = { traceId, startMs, endpointId, method: head.method }
    for (const span of spansOf(this.callOf(response), request, target.attributes)) sink.add(span)
  }

  private callOf({ status, error }: TracedResponse): ServiceCall {
    return {
      parentId: this.parent?.spanId ?? '',
      agentId: this.agentId,
      serviceId: this.serviceId,
      durationMs: performance.now() - this.startedMs,
      service: this.options.target.service,
      status,
      error,
    }
  }
}

/** The fields with `context` as the cause. `tracestate` belongs to a trace, and ends with it. */
function withCause(fields: Readonly<Fields>, context: SpanContext): Fields {
  const replaced = fieldValue(fields, 'traceparent')
  const isContinued = replaced?.includes(context.traceId) === true
  const kept: Fields = []
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] as string
    const isStale = isField(name, 'traceparent') || (!isContinued && isField(name, 'tracestate'))
    if (!isStale) kept.push(name, fields[i + 1] as string)
  }
  kept.push('traceparent', formatTraceparent(context, replaced))
  return kept
}

/** The endpoint and the service behind it. */
interface Target {
  readonly endpointId: string
  readonly attributes: RequestAttributes
  readonly service: { readonly host: string; readonly port: number }
}
