import type { RouteKey } from '../../cluster/route-key.ts'
import { epochOffsetMs, newSpanId, type SpanSink } from '../../tracing/span.ts'
import type { SpanContext } from '../../tracing/trace-context.ts'
import type { StreamHandler } from '../../yamux/session.ts'
import { shownName } from '../tenants/route-key.ts'

/** Starts spans for the traced requests that peers relay to this node. */
export class RelayTracer {
  private readonly nodeId: string
  private readonly spans: SpanSink

  constructor(nodeId: string, spans: SpanSink) {
    this.nodeId = nodeId
    this.spans = spans
  }

  begin(cause: SpanContext, routeKey: RouteKey): RelaySpan {
    return new RelaySpan(cause, this.spans, {
      'piko.node': this.nodeId,
      'piko.endpoint': shownName(routeKey),
    })
  }
}

/** The span of a relayed request on the node that owns its endpoint. */
export class RelaySpan {
  readonly context: SpanContext
  private readonly parentId: string
  private readonly spans: SpanSink
  private readonly attributes: Readonly<Record<string, string>>
  private readonly offsetMs = epochOffsetMs()
  private readonly startMs = performance.now()
  private isOver = false

  constructor(cause: SpanContext, spans: SpanSink, attributes: Readonly<Record<string, string>>) {
    this.context = { traceId: cause.traceId, spanId: newSpanId() }
    this.parentId = cause.spanId
    this.spans = spans
    this.attributes = attributes
  }

  /** Ends the span. Later calls are ignored. */
  ended(error?: string): void {
    if (this.isOver) return
    this.isOver = true
    const { context, parentId, offsetMs, startMs, attributes } = this
    this.spans.add({
      ...context,
      parentId,
      name: 'relay',
      kind: 'server',
      startMs: startMs + offsetMs,
      endMs: performance.now() + offsetMs,
      attributes,
      error,
    })
  }

  /** Wraps a stream handler so that the span ends when the stream does. */
  until(handler: StreamHandler): StreamHandler {
    return {
      data: (bytes) => handler.data(bytes),
      end: () => {
        handler.end()
        this.ended()
      },
      drain: () => handler.drain(),
      reset: (error) => {
        handler.reset(error)
        this.ended(error.message)
      },
    }
  }
}
