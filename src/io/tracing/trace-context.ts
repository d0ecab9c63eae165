import { type RawHeaders, headerCount, headerValue } from '#core/http/headers.ts'

/** The ids that identify a span (W3C Trace Context). */
export interface SpanContext {
  /** 32 hexadecimal digits. */
  readonly traceId: string
  /** 16 hexadecimal digits. */
  readonly spanId: string
}

/** A parsed `traceparent` header: the parent span and whether its trace is sampled. */
export interface TraceParent extends SpanContext {
  readonly isSampled: boolean
}

const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f]{2}/
const VERSION_0_LENGTH = 55
const FLAGS_OFFSET = 53
const SAMPLED_FLAG = 1
const RANDOM_FLAG = 2
const LOWERCASE_A = 0x61

/**
 * Parses a `traceparent` header, or returns undefined if it is malformed. Versions after 00 may
 * have trailing fields.
 */
export function parseTraceparent(value: string): TraceParent | undefined {
  const match = TRACEPARENT.exec(value)
  if (match === null) return undefined
  const hasTrailingData = value.length > VERSION_0_LENGTH
  if (hasTrailingData && (value.startsWith('00') || value[VERSION_0_LENGTH] !== '-'))
    return undefined
  const [, traceId = '', spanId = ''] = match
  return { traceId, spanId, isSampled: isMarkedSampled(value) }
}

/**
 * Returns whether a `traceparent` value has the sampled flag set, without parsing or validating it.
 * The flag is set if the last hex digit is odd. Note that the odd hex letters (b, d, f) have even
 * character codes.
 */
export function isMarkedSampled(value: string): boolean {
  const code = value.charCodeAt(VERSION_0_LENGTH - 1)
  return (code & 1) === (code < LOWERCASE_A ? 1 : 0)
}

/**
 * Formats the `traceparent` header for a request made by a sampled span. If `previousHeader`
 * belongs to the same trace, its flags are kept, because the `random` flag describes the trace id
 * (Trace Context Level 2).
 */
export function formatTraceparent({ traceId, spanId }: SpanContext, previousHeader = ''): string {
  const isSameTrace = previousHeader !== '' && parseTraceparent(previousHeader)?.traceId === traceId
  const inheritedFlags = isSameTrace
    ? Number.parseInt(previousHeader.slice(FLAGS_OFFSET, VERSION_0_LENGTH), 16)
    : 0
  // From a header with a later version, keep only the `random` flag. Its other flags have no
  // meaning in version 00.
  const flags =
    (previousHeader.startsWith('00') ? inheritedFlags : inheritedFlags & RANDOM_FLAG) | SAMPLED_FLAG
  return `00-${traceId}-${spanId}-${flags.toString(16).padStart(2, '0')}`
}

/** Returns a request's parent span. Duplicate `traceparent` headers are treated as absent. */
export function getTraceParent(headers: Readonly<RawHeaders>): TraceParent | undefined {
  const value = headerValue(headers, 'traceparent')
  if (value === undefined || headerCount(headers, 'traceparent') > 1) return undefined
  return parseTraceparent(value)
}

/**
 * Returns the raw request head with `context` as its parent span. `tracestate` is specific to a
 * trace, so it is kept only if the trace continues.
 */
export function withTraceparent(head: string, context: SpanContext, isSameTrace: boolean): string {
  const staleHeaderPattern = isSameTrace
    ? /\r\ntraceparent:[^\r]*/gi
    : /\r\ntrace(?:parent|state):[^\r]*/gi
  const previousHeader = /\r\ntraceparent:[ \t]*(\S*)/i.exec(head)?.[1]
  return withHeader(
    head.replace(staleHeaderPattern, ''),
    'traceparent',
    formatTraceparent(context, previousHeader),
  )
}

/** Inserts a header after the request line of a raw, possibly partial, request head. */
export function withHeader(head: string, name: string, value: string): string {
  const lineEnd = head.indexOf('\r\n') + 2
  return `${head.slice(0, lineEnd)}${name}: ${value}\r\n${head.slice(lineEnd)}`
}
