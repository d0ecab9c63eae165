import { SpanKind, SpanStatusCode } from '@opentelemetry/api'
import { ProtobufTraceSerializer } from '@opentelemetry/otlp-transformer'
import { resourceFromAttributes } from '@opentelemetry/resources'
import type { ReadableSpan } from '@opentelemetry/sdk-trace'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { decodeSpans } from '../support/monitoring/otlp-collector.ts'
import { OtlpSpans, type SpanOrigin } from '#io/tracing/otlp-spans.ts'
import { ProtobufWriter } from '#io/tracing/protobuf-writer.ts'
import type { Span } from '#io/tracing/span.ts'

/** What OpenTelemetry's SDK makes of the same spans. */
function bytesOfSdk(spans: readonly Span[], { resource, version }: SpanOrigin): Uint8Array {
  const hrTime = (ms: number): [number, number] => {
    const microseconds = Math.round(ms * 1_000)
    return [Math.floor(microseconds / 1e6), (microseconds % 1e6) * 1_000]
  }
  const readable = spans.map(
    ({
      traceId,
      spanId,
      parentId,
      name,
      kind,
      startMs,
      endMs,
      attributes,
      error,
    }): ReadableSpan => ({
      name,
      kind: kind === 'server' ? SpanKind.SERVER : SpanKind.CLIENT,
      spanContext: () => ({ traceId, spanId, traceFlags: 1 }),
      ...(parentId !== '' && {
        parentSpanContext: { traceId, spanId: parentId, traceFlags: 1 },
      }),
      startTime: hrTime(startMs),
      endTime: hrTime(endMs),
      duration: [0, 0],
      ended: true,
      status:
        error === undefined
          ? { code: SpanStatusCode.UNSET }
          : { code: SpanStatusCode.ERROR, message: error },
      attributes,
      links: [],
      events: [],
      droppedAttributesCount: 0,
      droppedEventsCount: 0,
      droppedLinksCount: 0,
      resource: resourceFromAttributes(resource),
      instrumentationScope: { name: 'piko', version },
    }),
  )
  return ProtobufTraceSerializer.serializeRequest(readable) as Uint8Array
}

function bytesOf(spans: readonly Span[], origin: SpanOrigin): Uint8Array {
  const encoded = new OtlpSpans(origin)
  for (const span of spans) encoded.add(span)
  const request = new ProtobufWriter()
  encoded.moveTo(request)
  return request.bytes
}

const hex = (length: number) =>
  fc
    .uint8Array({ minLength: length, maxLength: length })
    .map((id) => Buffer.from(id).toString('hex'))
const text = fc.string({ unit: 'grapheme', maxLength: 300 })
const timeMs = fc.double({ min: 0, max: 4e12, noNaN: true })
const value = fc.oneof(text, fc.boolean(), fc.maxSafeNat(), fc.double({ noInteger: true }))
const attributes = fc.dictionary(
  text.map((name) => `piko.${name}`),
  value,
  { maxKeys: 8 },
)
const span: fc.Arbitrary<Span> = fc.record({
  traceId: hex(16),
  spanId: hex(8),
  parentId: fc.oneof(fc.constant(''), hex(8)),
  name: text,
  kind: fc.constantFrom('server', 'client'),
  startMs: timeMs,
  endMs: timeMs,
  attributes,
  error: fc.option(text, { nil: undefined }),
})

test("OtlpSpans: encoded spans decode to the same data as the OpenTelemetry SDK's output", () => {
  fc.assert(
    fc.property(fc.array(span, { minLength: 1, maxLength: 5 }), attributes, (spans, resource) => {
      const origin = { resource, version: '1.2.3' }
      // Attributes are encoded once: the second of two equal spans reads them from memory.
      const twice = [...spans, ...spans]
      expect(decodeSpans(bytesOf(twice, origin))).toEqual(decodeSpans(bytesOfSdk(twice, origin)))
    }),
  )
})
