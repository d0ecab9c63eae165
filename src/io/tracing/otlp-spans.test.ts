import { expect, test } from 'vitest'
import { decodeSpans } from '#test/support/monitoring/otlp-collector.ts'
import { OtlpSpans } from './otlp-spans.ts'
import { ProtobufWriter } from './protobuf-writer.ts'
import { RequestAttributes } from './request-attributes.ts'
import type { Span } from './span.ts'

const SPAN: Span = {
  traceId: 'a'.repeat(32),
  spanId: 'b'.repeat(16),
  parentId: 'c'.repeat(16),
  name: 'GET',
  kind: 'server',
  startMs: 1_700_000_000_000.123,
  endMs: 1_700_000_000_001,
  attributes: { text: 'a', count: 1, ratio: 0.5 },
}

function sent(spans: OtlpSpans) {
  const request = new ProtobufWriter()
  spans.moveTo(request)
  return decodeSpans(request.bytes)
}

test('OtlpSpans: each batch decodes to its spans and their resource', () => {
  const spans = new OtlpSpans({ resource: { 'service.name': 'piko' }, version: '1' })
  const read = {
    traceId: SPAN.traceId,
    spanId: SPAN.spanId,
    parentId: SPAN.parentId,
    name: 'GET',
    kind: 2,
    startNs: 1_700_000_000_000_123_000n,
    endNs: 1_700_000_000_001_000_000n,
    attributes: SPAN.attributes,
    resource: { 'service.name': 'piko' },
  }
  spans.add(SPAN)
  expect(sent(spans)).toEqual([read])
  for (let i = 0; i < 3; i++) spans.add(SPAN)
  expect(sent(spans)).toEqual([read, read, read])
})

test('OtlpSpans: encodes values correctly once the attribute cache is full', () => {
  const spans = new OtlpSpans({ resource: {}, version: '1' })
  const paths = Array.from({ length: 600 }, (_, i) => `/${i % 300}`)
  for (const path of paths) spans.add({ ...SPAN, attributes: { path } })
  expect(sent(spans).map(({ attributes }) => attributes['path'])).toEqual(paths)
})

test('OtlpSpans: a span has both the shared attributes and its own attributes', () => {
  const spans = new OtlpSpans({ resource: {}, version: '1' })
  const attributes = new RequestAttributes({ node: 'n1' })
  const request = { endpointId: 'é'.repeat(400), method: 'GET' }
  for (const status of [200, 200, 0]) {
    spans.add({
      ...SPAN,
      sharedAttributes: attributes.get({ ...request, status }),
      attributes: { own: 1 },
    })
  }
  const read = {
    node: 'n1',
    'piko.endpoint': request.endpointId,
    'http.request.method': 'GET',
    own: 1,
  }
  const answered = { ...read, 'http.response.status_code': 200 }
  expect(sent(spans).map(({ attributes: all }) => all)).toEqual([answered, answered, read])
})

test('OtlpSpans: truncates client-controlled strings', () => {
  const spans = new OtlpSpans({ resource: {}, version: '1' })
  const long = 'é'.repeat(5_000)
  spans.add({ ...SPAN, name: long, attributes: { long }, error: long })
  const cut = 'é'.repeat(1_024)
  expect(sent(spans)).toMatchObject([{ name: cut, attributes: { long: cut }, error: cut }])
})
