import { type Fields, fieldCount, fieldValue } from '../http/fields.ts'

/** The ids of a span, by which others refer to it (W3C Trace Context). */
export interface SpanContext {
  /** 32 hexadecimal digits. */
  readonly traceId: string
  /** 16 hexadecimal digits. */
  readonly spanId: string
}

/**
 * The content of `traceparent`: the span that caused a request, and whether its trace is recorded.
 */
export interface TraceParent extends SpanContext {
  readonly isSampled: boolean
}

const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-[0-9a-f]{2}/
const VERSION_0_LENGTH = 55
const FLAGS_AT = 53
const SAMPLED = 1
const RANDOM = 2
const FIRST_LETTER = 0x61

/** Reads a `traceparent`; undefined if it is malformed. Later versions may be longer. */
export function parseTraceparent(value: string): TraceParent | undefined {
  const match = TRACEPARENT.exec(value)
  if (match === null) return undefined
  const isLonger = value.length > VERSION_0_LENGTH
  if (isLonger && (value.startsWith('00') || value[VERSION_0_LENGTH] !== '-')) return undefined
  const [, traceId = '', spanId = ''] = match
  return { traceId, spanId, isSampled: isMarkedSampled(value) }
}

/**
 * Whether the last hexadecimal digit of a `traceparent` is odd, which means sampled. It costs a
 * fraction of parsing the value, which may be malformed. Odd letters have even character codes.
 */
export function isMarkedSampled(value: string): boolean {
  const code = value.charCodeAt(VERSION_0_LENGTH - 1)
  return (code & 1) === (code < FIRST_LETTER ? 1 : 0)
}

/**
 * The `traceparent` for requests that a recorded span causes. It keeps the flags of the one that it
 * replaces in the same trace: `random` describes the trace id (Trace Context Level 2).
 */
export function formatTraceparent({ traceId, spanId }: SpanContext, replaced = ''): string {
  const isSameTrace = replaced !== '' && parseTraceparent(replaced)?.traceId === traceId
  const given = isSameTrace ? Number.parseInt(replaced.slice(FLAGS_AT, VERSION_0_LENGTH), 16) : 0
  // Further flags of a later version would mean nothing in version 00.
  const flags = (replaced.startsWith('00') ? given : given & RANDOM) | SAMPLED
  return `00-${traceId}-${spanId}-${flags.toString(16).padStart(2, '0')}`
}

/** The span that a request names as its cause. Two of them count as none. */
export function traceParentOf(fields: Readonly<Fields>): TraceParent | undefined {
  const value = fieldValue(fields, 'traceparent')
  if (value === undefined || fieldCount(fields, 'traceparent') > 1) return undefined
  return parseTraceparent(value)
}

/**
 * A request head, in text, that names `context` as the cause. `tracestate` belongs to a trace: it
 * goes on with the same one only.
 */
export function withTraceparent(head: string, context: SpanContext, isSameTrace: boolean): string {
  const stale = isSameTrace ? /\r\ntraceparent:[^\r]*/gi : /\r\ntrace(?:parent|state):[^\r]*/gi
  const replaced = /\r\ntraceparent:[ \t]*(\S*)/i.exec(head)?.[1]
  return withField(head.replace(stale, ''), 'traceparent', formatTraceparent(context, replaced))
}

/** A request head, or its beginning, with one more field after the request line. */
export function withField(head: string, name: string, value: string): string {
  const lineEnd = head.indexOf('\r\n') + 2
  return `${head.slice(0, lineEnd)}${name}: ${value}\r\n${head.slice(lineEnd)}`
}
