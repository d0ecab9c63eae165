import { copyString } from '../log/copy-string.ts'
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
const REQUEST = { resourceSpans: 0x0a } as const
const RESOURCE_SPANS = { resource: 0x0a, scopeSpans: 0x12 } as const
const RESOURCE = { attributes: 0x0a } as const
const SCOPE_SPANS = { scope: 0x0a, spans: 0x12 } as const
const SCOPE = { name: 0x0a, version: 0x12 } as const
const SPAN = {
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
const STATUS = { message: 0x12, code: 0x18 } as const
const KEY_VALUE = { key: 0x0a, value: 0x12 } as const
const ANY_VALUE = { text: 0x0a, bool: 0x10, int: 0x18, double: 0x21 } as const

type Value = SpanAttributes[string]

/** Maximum number of encoded values cached per attribute. */
const CACHED_VALUES_MAX = 256

const KINDS = { server: 2, client: 3 } as const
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
  private readonly resource: Uint8Array
  private readonly scope: Uint8Array
  private readonly spans = new ProtobufWriter()
  /** Cache of encoded attributes by name and value, since most spans repeat the same ones. */
  private readonly attributeCache = new Map<string, Map<Value, Uint8Array>>()
  private readonly sharedAttributeCache = new WeakMap<SpanAttributes, Uint8Array>()
  private lastTraceId = ''
  /** The last trace id, encoded with its tag and length prefix. */
  private readonly encodedTraceId = new Uint8Array(18)

  constructor({ resource, version }: SpanOrigin) {
    const resourceWriter = new ProtobufWriter()
    const resourceStart = resourceWriter.beginMessage(RESOURCE_SPANS.resource)
    for (const [name, value] of Object.entries(resource)) {
      writeAttribute(resourceWriter, RESOURCE.attributes, name, value)
    }
    resourceWriter.endMessage(resourceStart)
    this.resource = resourceWriter.bytes
    const scopeWriter = new ProtobufWriter()
    const scopeStart = scopeWriter.beginMessage(SCOPE_SPANS.scope)
    scopeWriter.writeString(SCOPE.name, 'piko')
    scopeWriter.writeString(SCOPE.version, version)
    scopeWriter.endMessage(scopeStart)
    this.scope = scopeWriter.bytes
  }

  add(span: Span): void {
    const { spans } = this
    const start = spans.beginMessage(SCOPE_SPANS.spans, SPAN_LENGTH_BYTES)
    this.addTraceId(span.traceId)
    spans.writeHex(SPAN.spanId, span.spanId)
    if (span.parentId !== '') spans.writeHex(SPAN.parentSpanId, span.parentId)
    spans.writeString(SPAN.name, truncate(span.name))
    spans.writeInt(SPAN.kind, KINDS[span.kind])
    writeTime(spans, SPAN.startTime, span.startMs)
    writeTime(spans, SPAN.endTime, span.endMs)
    if (span.sharedAttributes !== undefined) this.addSharedAttributes(span.sharedAttributes)
    for (const name in span.attributes) this.addAttribute(name, span.attributes[name] as Value)
    if (span.error !== undefined) {
      const status = spans.beginMessage(SPAN.status)
      spans.writeString(STATUS.message, truncate(span.error))
      spans.writeInt(STATUS.code, STATUS_ERROR)
      spans.endMessage(status)
    }
    spans.endMessage(start, SPAN_LENGTH_BYTES)
  }

  /** Upper bound on the number of bytes that `moveTo` writes. */
  get byteLength(): number {
    return this.resource.length + this.scope.length + this.spans.byteLength + WRAPPER_BYTES_MAX
  }

  /** Moves the buffered spans, if any, into an export request. */
  moveTo(request: ProtobufWriter): void {
    if (this.spans.byteLength === 0) return
    const resourceSpansStart = request.beginMessage(REQUEST.resourceSpans)
    request.writeRaw(this.resource)
    const scopeSpansStart = request.beginMessage(RESOURCE_SPANS.scopeSpans)
    request.writeRaw(this.scope)
    request.writeRaw(this.spans.bytes)
    this.spans.clear()
    // Clear any cache that is full. Otherwise values that never repeat, such as paths, would
    // permanently crowd out the others.
    for (const values of this.attributeCache.values())
      if (values.size === CACHED_VALUES_MAX) values.clear()
    request.endMessage(scopeSpansStart)
    request.endMessage(resourceSpansStart)
  }

  /** Reuses the encoded trace id if possible, since consecutive spans usually share a trace. */
  private addTraceId(traceId: string): void {
    const { spans } = this
    if (traceId === this.lastTraceId) return spans.writeRaw(this.encodedTraceId)
    spans.writeHex(SPAN.traceId, traceId)
    spans.copyLast(this.encodedTraceId)
    this.lastTraceId = traceId
  }

  private addSharedAttributes(attributes: SpanAttributes): void {
    const { spans, sharedAttributeCache } = this
    const encodedBytes = sharedAttributeCache.get(attributes)
    if (encodedBytes !== undefined) return spans.writeRaw(encodedBytes)
    const start = spans.byteLength
    for (const name in attributes) {
      writeAttribute(spans, SPAN.attributes, name, attributes[name] as Value)
    }
    sharedAttributeCache.set(attributes, Uint8Array.from(spans.bytes.subarray(start)))
  }

  private addAttribute(name: string, value: Value): void {
    const { spans, attributeCache } = this
    let values = attributeCache.get(name)
    if (values === undefined) attributeCache.set(name, (values = new Map()))
    const encodedBytes = values.get(value)
    if (encodedBytes !== undefined) return spans.writeRaw(encodedBytes)
    const start = spans.byteLength
    writeAttribute(spans, SPAN.attributes, name, value)
    if (values.size === CACHED_VALUES_MAX) return
    const cacheKey = typeof value === 'string' ? copyString(value) : value
    values.set(cacheKey, Uint8Array.from(spans.bytes.subarray(start)))
  }
}

function writeAttribute(writer: ProtobufWriter, tag: number, name: string, value: Value): void {
  const attribute = writer.beginMessage(tag)
  writer.writeString(KEY_VALUE.key, name)
  const valueStart = writer.beginMessage(KEY_VALUE.value)
  if (typeof value === 'string') writer.writeString(ANY_VALUE.text, truncate(value))
  else if (typeof value === 'boolean') writer.writeInt(ANY_VALUE.bool, Number(value))
  else if (Number.isSafeInteger(value) && value >= 0) writer.writeInt(ANY_VALUE.int, value)
  else writer.writeDouble(ANY_VALUE.double, value)
  writer.endMessage(valueStart)
  writer.endMessage(attribute)
}

function truncate(text: string): string {
  return text.length > STRING_LENGTH_MAX ? text.slice(0, STRING_LENGTH_MAX) : text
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
