import { expect, onTestFinished, test, vi } from 'vitest'
import { type ClusterMember, waitForEndpoint, startCluster } from '../../support/piko/cluster.ts'
import { HttpService } from '../../support/http/http-service.ts'
import { type CollectedSpan, OtlpCollector } from '../../support/monitoring/otlp-collector.ts'
import { ENDPOINT, pikoWithHttpService, startAgent } from '../../support/piko/piko.ts'

const CLIENT_TRACE = 'a'.repeat(32)
const CLIENT_SPAN = 'b'.repeat(16)

/** All requests are recorded. */
const recorded = (collector: { readonly url: string }) => [
  `--tracing.endpoint=${collector.url}`,
  '--tracing.sample-rate=1',
]

test('tracing: a request produces a server span, with a child span for each attempt', async () => {
  const collector = await OtlpCollector.start()
  const { piko, service } = await pikoWithHttpService(
    (request, response) => void response.end(request.headers['traceparent']),
    { serverFlags: [...recorded(collector), '--tracing.headers=x-key=secret'] },
  )
  const response = await fetch(`http://127.0.0.1:${piko.proxy.port}/path?secret=1`, {
    headers: {
      'x-piko-endpoint': ENDPOINT,
      traceparent: `00-${CLIENT_TRACE}-${CLIENT_SPAN}-00`,
    },
  })
  const seen = await response.text()
  const metrics = await fetch(`http://127.0.0.1:${piko.node.addresses.admin.port}/metrics`, {
    headers: { accept: 'application/openmetrics-text' },
  })
  expect(await metrics.text()).toContain(` # {trace_id="${CLIENT_TRACE}"} `)
  await service.close()
  await piko.node.stop()
  const [proxy] = collector.named('GET')
  const [attempt] = collector.named('attempt 1')
  expect(proxy).toMatchObject({
    traceId: CLIENT_TRACE,
    parentId: CLIENT_SPAN,
    kind: 2,
    error: undefined,
    attributes: {
      'http.request.method': 'GET',
      'http.response.status_code': 200,
      'url.path': '/path',
      'piko.endpoint': ENDPOINT,
      'piko.attempts': 1,
    },
    resource: { 'service.name': 'piko' },
  })
  expect(attempt).toMatchObject({ traceId: CLIENT_TRACE, parentId: proxy?.spanId, kind: 3 })
  expect(seen).toMatch(new RegExp(`^00-${CLIENT_TRACE}-[0-9a-f]{16}-01$`))
  expect(collector.headers[0]).toMatchObject({ 'x-key': 'secret' })
})

/** The names of a trace's spans, each behind that of its parent. */
function pathsOf(spans: readonly CollectedSpan[]): string[] {
  const path = (span: CollectedSpan): string => {
    const parent = spans.find(({ spanId }) => spanId === span.parentId)
    return parent === undefined ? span.name : `${path(parent)} > ${span.name}`
  }
  return spans.map(path).toSorted()
}

test('tracing: a relayed request is one trace across two nodes and an agent that has no collector', async () => {
  const collector = await OtlpCollector.start()
  const service = await HttpService.start((request, response) => {
    response.end(JSON.stringify(request.headers))
  })
  onTestFinished(async () => service.close())
  const [owner, other] = (await startCluster(2, { flags: recorded(collector) })) as [
    ClusterMember,
    ClusterMember,
  ]
  await startAgent(owner.addresses.upstream, service)
  await waitForEndpoint(other, owner.id)
  const response = await fetch(`http://127.0.0.1:${other.addresses.proxy.port}/`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  const seen = (await response.json()) as Record<string, string>
  await Promise.all([owner.stop(), other.stop()])
  const { spans } = collector
  expect(pathsOf(spans)).toEqual([
    'GET',
    'GET > attempt 1',
    'GET > attempt 1 > relay',
    'GET > attempt 1 > relay > agent',
    'GET > attempt 1 > relay > agent > service',
  ])
  expect(new Set(spans.map(({ traceId }) => traceId)).size).toBe(1)
  const [called] = collector.named('service')
  expect(seen['traceparent']).toBe(`00-${called?.traceId}-${called?.spanId}-01`)
  expect(Object.keys(seen)).not.toContain('x-piko-trace')
  expect(called?.resource['service.name']).toBe('piko-agent')
  expect(called?.attributes).toMatchObject({
    'piko.endpoint': ENDPOINT,
    'server.port': service.port,
    'http.response.status_code': 200,
  })
  expect(collector.named('relay')[0]?.attributes['piko.node']).toBe(owner.id)
})

test('tracing: a service timeout is recorded as an error on every span', async () => {
  const collector = await OtlpCollector.start()
  const { piko } = await pikoWithHttpService(() => {}, {
    serverFlags: recorded(collector),
    agentFlags: ['--timeout=100ms'],
  })
  const response = await fetch(`http://127.0.0.1:${piko.proxy.port}/`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  expect(response.status).toBe(504)
  await piko.node.stop()
  expect(pathsOf(collector.spans)).toHaveLength(4)
  for (const { name, error } of collector.spans) {
    expect([name, error]).toEqual([name, expect.stringContaining('did not respond within')])
  }
})

test('tracing: an agent with its own collector exports its spans directly', async () => {
  const ofNode = await OtlpCollector.start()
  const ofAgent = await OtlpCollector.start()
  const { piko } = await pikoWithHttpService((_request, response) => void response.end('ok'), {
    serverFlags: recorded(ofNode),
    agentFlags: [`--tracing.endpoint=${ofAgent.url}`, '--tracing.sample-rate=0'],
  })
  const response = await fetch(`http://127.0.0.1:${piko.proxy.port}/`, {
    headers: { 'x-piko-endpoint': ENDPOINT },
  })
  expect(await response.text()).toBe('ok')
  await piko.agent.stop()
  await piko.node.stop()
  const traceId = ofAgent.named('agent')[0]?.traceId
  for (const { log } of [piko.node, piko.agent]) {
    expect(log.fieldsOf('request')).toMatchObject([{ request: { trace_id: traceId } }])
  }
  expect(pathsOf(ofNode.spans)).toEqual(['GET', 'GET > attempt 1'])
  expect(pathsOf(ofAgent.spans)).toEqual(['agent', 'agent > service'])
  expect(ofAgent.named('agent')[0]?.parentId).toBe(ofNode.named('attempt 1')[0]?.spanId)
})

test('tracing: an unreachable collector fails no request, and dropped spans are counted', async () => {
  const down = await HttpService.start(() => {})
  const url = `http://127.0.0.1:${down.port}`
  await down.close()
  process.env['OTEL_BSP_MAX_QUEUE_SIZE'] = '10'
  const { piko } = await pikoWithHttpService((_request, response) => void response.end('ok'), {
    serverFlags: recorded({ url }),
  })
  delete process.env['OTEL_BSP_MAX_QUEUE_SIZE']
  for (let i = 0; i < 10; i++) {
    const response = await fetch(`http://127.0.0.1:${piko.proxy.port}/`, {
      headers: { 'x-piko-endpoint': ENDPOINT },
    })
    expect(await response.text()).toBe('ok')
  }
  // Each request has four spans, and ten of them wait.
  await expect
    .poll(async () => piko.metric('piko_tracing_spans_dropped_total{reason="queue"}'))
    .toBe(30)
})

test.each([
  ['PATCH', 'PATCH', { 'http.request.method': 'PATCH' }],
  ['PURGE', 'HTTP', { 'http.request.method': '_OTHER', 'http.request.method_original': 'PURGE' }],
])(
  'tracing: a %s request gets the span name %s, and its trace flags reach the service',
  async (method, name, named) => {
    const collector = await OtlpCollector.start()
    const { piko } = await pikoWithHttpService(
      (request, response) => void response.end(request.headers['traceparent']),
      { serverFlags: recorded(collector) },
    )
    const traceparent = `00-${CLIENT_TRACE}-${CLIENT_SPAN}-02`
    const headers = { 'x-piko-endpoint': ENDPOINT, traceparent }
    const response = await fetch(`http://127.0.0.1:${piko.proxy.port}/`, { method, headers })
    expect(await response.text()).toMatch(/-03$/)
    await piko.node.stop()
    expect(collector.named(name)).toHaveLength(1)
    for (const { attributes } of collector.spans) expect(attributes).toMatchObject(named)
  },
)

test('tracing: spans that the collector rejects are counted, and the reason is logged', async () => {
  const partialSuccess = Buffer.from('0a06080112026e6f', 'hex')
  const collector = await HttpService.start((_request, response) => response.end(partialSuccess))
  onTestFinished(async () => collector.close())
  onTestFinished(() => void vi.unstubAllEnvs())
  vi.stubEnv('OTEL_BSP_MAX_EXPORT_BATCH_SIZE', '4').stubEnv('OTEL_EXPORTER_OTLP_PROTOCOL', 'grpc')
  const { piko } = await pikoWithHttpService((_request, response) => void response.end('ok'), {
    serverFlags: recorded({ url: `http://127.0.0.1:${collector.port}` }),
  })
  await fetch(`http://127.0.0.1:${piko.proxy.port}/`, { headers: { 'x-piko-endpoint': ENDPOINT } })
  const { log } = piko.node
  const logged = await log.entry('the collector rejected some spans', () => true)
  expect(logged).toEqual({ reason: 'no', dropped: 1 })
  expect(await piko.metric('piko_tracing_spans_dropped_total{reason="rejected"}')).toBe(1)
  expect(await piko.metric('piko_tracing_spans_exported_total')).toBe(3)
  expect(log.fieldsOf('ignoring an environment variable with an unsupported value')).toEqual([
    { variable: 'OTEL_EXPORTER_OTLP_PROTOCOL', supported: 'http/protobuf' },
  ])
})
