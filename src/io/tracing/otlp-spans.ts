import { copyString } from '../log/copy-string.ts'
import { truncate } from '#std/truncate.ts'
import { ProtobufWriter } from './protobuf-writer.ts'
import type { Span, SpanAttributes } from './span.ts'

/** Describes the process that produced the spans. */
export interface SpanOrigin {
  readonly resource: SpanAttributes
  /** The Piko version. */
  readonly version: string
}

/**
 * Field tags of the OTLP messages that are written here. They come from trace_service.proto,
 * trace.proto, resource.proto and common.proto in github.com/open-telemetry/opentelemetry-proto.
 */
const REQUEST_TAGS = { resourceSpans: 0x0a } as const
const RESOURCE_SPANS_TAGS = { resource: 0x0a, scopeSpans: 0x12 } as const
const RESOURCE_TAGS = { attributes: 0x0a } as const
const SCOPE_SPANS_TAGS = { scope: 0x0a, spans: 0x12 } as const
const SCOPE_TAGS = { name: 0x0a, version: 0x12 } as const
const SPAN_TAGS = {
  traceId: 0x0a,
  spanId: 0x12,
  parentSpanId: 0x22,
  name: 0x2a,
  kind: 0x30,
  startTime: 0x39,
  endTime: 0x41,
  attributes: 0x4a,
  status: 0x7a,
} as const
const STATUS_TAGS = { message: 0x12, code: 0x18 } as const
const KEY_VALUE_TAGS = { key: 0x0a, value: 0x12 } as const
const ANY_VALUE_TAGS = { text: 0x0a, bool: 0x10, int: 0x18, double: 0x21 } as const

type AttributeValue = SpanAttributes[string]

/** Maximum number of encoded values cached per attribute. */
const CACHED_VALUES_MAX = 256

const SPAN_KINDS = { server: 2, client: 3 } as const
const STATUS_ERROR = 2
const TWO_POW_32 = 2 ** 32
/** Size of the length prefix for a typical span. */
const SPAN_LENGTH_BYTES = 2
/** Upper bound for the tags and length prefixes of the two messages that wrap the spans. */
const WRAPPER_BYTES_MAX = 12

/**
 * Maximum length of an attribute value or error message. Longer strings are truncated, since some
 * are client-controlled.
 */
const STRING_LENGTH_MAX = 1_024

/**
 * Buffers the spans of one resource. Each span is encoded as soon as it ends, so queued spans cause
 * no GC pressure and sending a full batch causes no CPU spike.
 */
export class OtlpSpans {
  private readonly encodedResource: Uint8Array
  private readonly encodedScope: Uint8Array
  private readonly spansWriter = new ProtobufWriter()
  /** Cache of encoded attributes by name and value, since most spans repeat the same ones. */
  private readonly attributeCache = new Map<string, Map<AttributeValue, Uint8Array>>()
  private readonly sharedAttributeCache = new WeakMap<SpanAttributes, Uint8Array>()
  private lastTraceId = ''
  /** The last trace id, encoded with its tag and length prefix. */
  private readonly encodedTraceId = new Uint8Array(18)

  constructor({ resource, version }: SpanOrigin) {
    const resourceWriter = new ProtobufWriter()
    const resourceStart = resourceWriter.beginMessage(RESOURCE_SPANS_TAGS.resource)
    for (const [name, value] of Object.entries(resource)) {
      writeAttribute(resourceWriter, RESOURCE_TAGS.attributes, name, value)
    }
    resourceWriter.endMessage(resourceStart)
    this.encodedResource = resourceWriter.bytes
    const scopeWriter = new ProtobufWriter()
    const scopeStart = scopeWriter.beginMessage(SCOPE_SPANS_TAGS.scope)
    scopeWriter.writeString(SCOPE_TAGS.name, 'piko')
    scopeWriter.writeString(SCOPE_TAGS.version, version)
    scopeWriter.endMessage(scopeStart)
    this.encodedScope = scopeWriter.bytes
  }

  add(span: Span): void {
    const { spansWriter } = this
    const start = spansWriter.beginMessage(SCOPE_SPANS_TAGS.spans, SPAN_LENGTH_BYTES)
    this.addTraceId(span.traceId)
    spansWriter.writeHex(SPAN_TAGS.spanId, span.spanId)
    if (span.parentId !== '') spansWriter.writeHex(SPAN_TAGS.parentSpanId, span.parentId)
    spansWriter.writeString(SPAN_TAGS.name, truncate(span.name, STRING_LENGTH_MAX, ''))
    spansWriter.writeInt(SPAN_TAGS.kind, SPAN_KINDS[span.kind])
    writeTime(spansWriter, SPAN_TAGS.startTime, span.startMs)
    writeTime(spansWriter, SPAN_TAGS.endTime, span.endMs)
    if (span.sharedAttributes !== undefined) this.addSharedAttributes(span.sharedAttributes)
    for (const name in span.attributes)
      this.addAttribute(name, span.attributes[name] as AttributeValue)
    if (span.error !== undefined) {
      const status = spansWriter.beginMessage(SPAN_TAGS.status)
      spansWriter.writeString(STATUS_TAGS.message, truncate(span.error, STRING_LENGTH_MAX, ''))
      spansWriter.writeInt(STATUS_TAGS.code, STATUS_ERROR)
      spansWriter.endMessage(status)
    }
    spansWriter.endMessage(start, SPAN_LENGTH_BYTES)
  }

  /** Upper bound on the number of bytes that `moveTo` writes. */
  get byteLength(): number {
    return (
      this.encodedResource.length +
      this.encodedScope.length +
      this.spansWriter.byteLength +
      WRAPPER_BYTES_MAX
    )
  }

  /** Moves the buffered spans, if any, into an export request. */
  moveTo(request: ProtobufWriter): void {
    if (this.spansWriter.byteLength === 0) return
    const resourceSpansStart = request.beginMessage(REQUEST_TAGS.resourceSpans)
    request.writeRaw(this.encodedResource)
    const scopeSpansStart = request.beginMessage(RESOURCE_SPANS_TAGS.scopeSpans)
    request.writeRaw(this.encodedScope)
    request.writeRaw(this.spansWriter.bytes)
    this.spansWriter.clear()
    // Clear any cache that is full. Otherwise values that never repeat, such as paths, would
    // permanently crowd out the others.
    for (const values of this.attributeCache.values())
      if (values.size === CACHED_VALUES_MAX) values.clear()
    request.endMessage(scopeSpansStart)
    request.endMessage(resourceSpansStart)
  }

  /** Reuses the encoded trace id if possible, since consecutive spans usually share a trace. */
  private addTraceId(traceId: string): void {
    const { spansWriter } = this
    if (traceId === this.lastTraceId) return spansWriter.writeRaw(this.encodedTraceId)
    spansWriter.writeHex(SPAN_TAGS.traceId, traceId)
    spansWriter.copyLast(this.encodedTraceId)
    this.lastTraceId = traceId
  }

  private addSharedAttributes(attributes: SpanAttributes): void {
    const { spansWriter, sharedAttributeCache } = this
    const encodedBytes = sharedAttributeCache.get(attributes)
    if (encodedBytes !== undefined) return spansWriter.writeRaw(encodedBytes)
    const start = spansWriter.byteLength
    for (const name in attributes) {
      writeAttribute(spansWriter, SPAN_TAGS.attributes, name, attributes[name] as AttributeValue)
    }
    sharedAttributeCache.set(attributes, Uint8Array.from(spansWriter.bytes.subarray(start)))
  }

  private addAttribute(name: string, value: AttributeValue): void {
    const { spansWriter, attributeCache } = this
    let values = attributeCache.get(name)
    if (values === undefined) attributeCache.set(name, (values = new Map()))
    const encodedBytes = values.get(value)
    if (encodedBytes !== undefined) return spansWriter.writeRaw(encodedBytes)
    const start = spansWriter.byteLength
    writeAttribute(spansWriter, SPAN_TAGS.attributes, name, value)
    if (values.size === CACHED_VALUES_MAX) return
    const cacheKey = typeof value === 'string' ? copyString(value) : value
    values.set(cacheKey, Uint8Array.from(spansWriter.bytes.subarray(start)))
  }
}

function writeAttribute(
  writer: ProtobufWriter,
  tag: number,
  name: string,
  value: AttributeValue,
): void {
  const attributeStart = writer.beginMessage(tag)
  writer.writeString(KEY_VALUE_TAGS.key, name)
  const valueStart = writer.beginMessage(KEY_VALUE_TAGS.value)
  if (typeof value === 'string')
    writer.writeString(ANY_VALUE_TAGS.text, truncate(value, STRING_LENGTH_MAX, ''))
  else if (typeof value === 'boolean') writer.writeInt(ANY_VALUE_TAGS.bool, Number(value))
  else if (Number.isSafeInteger(value) && value >= 0) writer.writeInt(ANY_VALUE_TAGS.int, value)
  else writer.writeDouble(ANY_VALUE_TAGS.double, value)
  writer.endMessage(valueStart)
  writer.endMessage(attributeStart)
}

/**
 * Writes a timestamp as nanoseconds since the Unix epoch. The value exceeds
 * Number.MAX_SAFE_INTEGER, so it is computed as two 32-bit halves.
 */
function writeTime(writer: ProtobufWriter, tag: number, ms: number): void {
  const microseconds = Math.round(ms * 1_000)
  const low = (microseconds >>> 0) * 1_000
  const high = Math.floor(microseconds / TWO_POW_32) * 1_000 + Math.floor(low / TWO_POW_32)
  writer.writeFixed64(tag, high, low >>> 0)
}
