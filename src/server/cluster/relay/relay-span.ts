import type { RouteKey } from '#core/routing-table/route-key.ts'
import { epochOffsetMs, newSpanId, type SpanSink } from '#io/tracing/span.ts'
import type { SpanContext } from '#io/tracing/trace-context.ts'
import type { StreamHandler } from '#core/yamux/session.ts'
import { displayName } from '../../base/tenants/route-key.ts'

/** Starts spans for the traced requests that peers relay to this node. */
export class RelayTracer {
  private readonly nodeId: string
  private readonly spanSink: SpanSink

  constructor(nodeId: string, spanSink: SpanSink) {
    this.nodeId = nodeId
    this.spanSink = spanSink
  }

  startSpan(parent: SpanContext, routeKey: RouteKey): RelaySpan {
    return new RelaySpan(parent, this.spanSink, {
      'piko.node': this.nodeId,
      'piko.endpoint': displayName(routeKey),
    })
  }
}

/** The span of a relayed request on the node that owns its endpoint. */
export class RelaySpan {
  readonly context: SpanContext
  private readonly parentId: string
  private readonly spanSink: SpanSink
  private readonly attributes: Readonly<Record<string, string>>
  private readonly offsetMs = epochOffsetMs()
  private readonly startMs = performance.now()
  private hasEnded = false

  constructor(
    parent: SpanContext,
    spanSink: SpanSink,
    attributes: Readonly<Record<string, string>>,
  ) {
    this.context = { traceId: parent.traceId, spanId: newSpanId() }
    this.parentId = parent.spanId
    this.spanSink = spanSink
    this.attributes = attributes
  }

  /** Ends the span. Later calls are ignored. */
  end(error?: string): void {
    if (this.hasEnded) return
    this.hasEnded = true
    const { context, parentId, offsetMs, startMs, attributes } = this
    this.spanSink.add({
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
  wrapHandler(handler: StreamHandler): StreamHandler {
    return {
      data: (bytes) => handler.data(bytes),
      end: () => {
        handler.end()
        this.end()
      },
      drain: () => handler.drain(),
      onUnresponsive: (error) => handler.onUnresponsive?.(error),
      reset: (error) => {
        handler.reset(error)
        this.end(error.message)
      },
    }
  }
}
