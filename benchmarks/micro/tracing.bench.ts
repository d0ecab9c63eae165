import { ServiceTracer } from '#agent/service/service-trace.ts'
import { RequestTracer } from '#server/proxy/routing/request-trace.ts'
import { OtlpSpans } from '#io/tracing/otlp-spans.ts'
import { ProtobufWriter } from '#io/tracing/protobuf-writer.ts'
import { formatServiceCall } from '#io/tracing/returned-spans.ts'
import { fakeUpstream, routeTo } from '#test/support/fakes/fake-upstream.ts'
import type { Benchmark } from './benchmark.ts'

const HEAD =
  'GET /items/17 HTTP/1.1\r\nHost: my-endpoint.piko.example.com\r\nAccept: */*\r\n' +
  'X-Forwarded-For: 10.0.0.9\r\nX-Forwarded-Host: my-endpoint.piko.example.com\r\n' +
  'X-Forwarded-Proto: http\r\nConnection: close\r\n\r\n'

const REQUEST = {
  protocol: 'HTTP/1.1',
  method: 'GET',
  target: '/items/17',
  host: 'my-endpoint.piko.example.com',
  endpointId: 'my-endpoint',
  isRoutedByHost: true,
  kind: 'http',
  body: 'none',
  headers: ['Host', 'my-endpoint.piko.example.com', 'Accept', '*/*'],
} as const

const OUTCOME = {
  request: { ...REQUEST, headers: [...REQUEST.headers] },
  routeKey: undefined,
  clientAddress: '192.0.2.7',
  status: 200,
  responseHeaders: [],
  requestBytes: 0,
  responseBytes: 100,
  attempts: 1,
  reason: undefined,
  cause: undefined,
}

const SERVICE = { host: '127.0.0.1', port: 3000 }
const BATCH = 2_048

/** Measures tracing a sampled request on a node, including encoding the spans for the collector. */
const atNode: Benchmark = {
  name: 'trace a request at the node',
  run(count) {
    const otlpSpans = new OtlpSpans({ resource: {}, version: '1' })
    const tracer = new RequestTracer({
      nodeId: 'node-1',
      scheme: 'http',
      sampler: { sample: () => ({ parent: undefined }) },
      spans: otlpSpans,
    })
    const upstream = Object.assign(fakeUpstream(), { supportsTracing: true })
    const route = routeTo(HEAD)
    const fromAgent = formatServiceCall({
      parentId: 'a'.repeat(16),
      agentSpanId: 'b'.repeat(16),
      serviceSpanId: 'c'.repeat(16),
      durationMs: 1.5,
      service: SERVICE,
      status: 200,
      error: undefined,
    })
    let bytes = 0
    for (let done = 0; done < count; done += 1) {
      const trace = tracer.begin(OUTCOME.request, route, performance.now())
      bytes += trace?.startAttempt(HEAD, upstream).length ?? 0
      trace?.onResponse()
      trace?.received(fromAgent)
      trace?.ended(OUTCOME)
      if (done % BATCH === 0) {
        const request = new ProtobufWriter(otlpSpans.byteLength)
        otlpSpans.moveTo(request)
        bytes += request.bytes.length
      }
    }
    return bytes
  },
}

const atAgent: Benchmark = {
  name: 'trace a request at the agent',
  run(count) {
    const tracer = new ServiceTracer({ collector: undefined, endpointId: 'e', service: SERVICE })
    const traceHeader = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
    const headers = ['x-piko-trace', traceHeader, ...REQUEST.headers]
    const head = { method: 'GET', target: '/items/17', minorVersion: 1 as const, headers }
    let bytes = 0
    for (let done = 0; done < count; done += 1) {
      const trace = tracer.begin({ ...head }, false)
      bytes += trace?.injectHeaders(head.headers).length ?? 0
      bytes += trace?.recordResponse({ status: 200 }).length ?? 0
    }
    return bytes
  },
}

export const benchmarks: readonly Benchmark[] = [atNode, atAgent]
