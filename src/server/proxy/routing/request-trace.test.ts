import { expect, test } from 'vitest'
import { fakeUpstream, routeTo } from '#test/support/fakes/fake-upstream.ts'
import { formatServiceCall } from '#io/tracing/returned-spans.ts'
import type { Span } from '#io/tracing/span.ts'
import type { TraceParent } from '#io/tracing/trace-context.ts'
import type { EdgeRequest } from '../../ingress/edge/edge-request.ts'
import type { Outcome } from './client-exchange.ts'
import { RequestTracer, type RequestTrace } from './request-trace.ts'

const HEAD = 'GET / HTTP/1.1\r\nhost: a.b\r\n\r\n'

const REQUEST: EdgeRequest = {
  protocol: 'HTTP/1.1',
  method: 'GET',
  target: '/path?token=secret',
  host: 'a.b',
  endpointId: 'a',
  isRoutedByHost: true,
  kind: 'http',
  body: 'none',
  headers: [],
}

const OUTCOME: Outcome = {
  request: REQUEST,
  status: 200,
  responseHeaders: [],
  requestBytes: 0,
  responseBytes: 0,
  attempts: 2,
  reason: undefined,
  cause: undefined,
}

function begun(parent?: TraceParent) {
  const spans: Span[] = []
  const tracer = new RequestTracer({
    nodeId: 'n1',
    scheme: 'http',
    sampler: { sample: () => ({ parent }) },
    spans: { add: (span) => void spans.push(span) },
  })
  const trace = tracer.begin(REQUEST, routeTo(HEAD), performance.now()) as RequestTrace
  return { trace, spans }
}

test('RequestTrace: each attempt is a child span of the request span', () => {
  const { trace, spans } = begun()
  trace.startAttempt(HEAD, fakeUpstream())
  trace.failed('refused')
  trace.startAttempt(HEAD, fakeUpstream())
  trace.onResponse()
  trace.ended(OUTCOME)
  trace.ended(OUTCOME)
  const [first, second, request] = spans as [Span, Span, Span]
  expect(spans.map(({ name, error }) => [name, error])).toEqual([
    ['attempt 1', 'refused'],
    ['attempt 2', undefined],
    ['GET', undefined],
  ])
  expect([first.parentId, second.parentId]).toEqual([request.spanId, request.spanId])
  expect(first.spanId).not.toBe(second.spanId)
  expect(request.attributes).toMatchObject({ 'url.path': '/path', 'piko.attempts': 2 })
})

test("RequestTrace: propagates the client's trace id with the attempt as the parent span", () => {
  const traceId = 'a'.repeat(32)
  const { trace, spans } = begun({ traceId, spanId: 'b'.repeat(16), isSampled: true })
  const { spanId } = trace.attemptContext
  const traceparent = `traceparent: 00-${traceId}-${spanId}-01`
  expect(trace.startAttempt(HEAD, fakeUpstream())).toContain(traceparent)
  const reader = Object.assign(fakeUpstream(), { supportsTracing: true })
  expect(trace.startAttempt(HEAD, reader)).toContain(`x-piko-trace: 00-${traceId}-${spanId}-01`)
  trace.ended({ ...OUTCOME, status: 502 })
  expect(spans.at(-1)).toMatchObject({ traceId, parentId: 'b'.repeat(16), error: 'status 502' })
})

test("RequestTrace: the only data accepted after a response is the agent's trace spans", () => {
  const { trace, spans } = begun()
  expect(trace.received(Buffer.from('x'))).toBe(false)
  trace.startAttempt(HEAD, fakeUpstream())
  const call = formatServiceCall({
    parentId: trace.attemptContext.spanId,
    agentSpanId: '1'.repeat(16),
    serviceSpanId: '2'.repeat(16),
    durationMs: 0,
    service: { host: 'a.b', port: 80 },
    status: 200,
    error: undefined,
  })
  expect(trace.received(call.subarray(0, 20))).toBe(true)
  expect(trace.received(call.subarray(20))).toBe(true)
  expect(spans.map(({ name, traceId }) => [name, traceId])).toEqual([
    ['agent', trace.traceId],
    ['service', trace.traceId],
  ])
  expect(trace.received(call)).toBe(false)
})
