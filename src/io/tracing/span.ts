import { randomBytes } from 'node:crypto'
import type { SpanContext } from './trace-context.ts'

const POOL_BYTES = 4_096

/**
 * A pool of random hex digits for ids. Digits are generated in bulk, because generating and
 * encoding each id separately costs ten times as much. Each id is a slice of the pool string and
 * keeps that whole string in memory, so copy any id that is stored for long.
 */
class RandomHexPool {
  private pool = ''
  private offset = 0

  take(count: number): string {
    if (this.offset + count > this.pool.length) {
      this.pool = randomBytes(POOL_BYTES).toString('hex')
      this.offset = 0
    }
    const start = this.offset
    this.offset += count
    return this.pool.slice(start, this.offset)
  }
}

/** A `server` span handles a request. A `client` span sends one and waits for the response. */
export type SpanKind = 'server' | 'client'

/**
 * Span attributes. Names follow OpenTelemetry's semantic conventions, and Piko-specific names start
 * with `piko.`.
 */
export type SpanAttributes = Readonly<Record<string, string | number | boolean>>

/** One timed operation within a trace. */
export interface Span extends SpanContext {
  /** The parent span id, or empty for the root span of a trace. */
  readonly parentId: string
  readonly name: string
  readonly kind: SpanKind
  /** Unix time in fractional milliseconds. */
  readonly startMs: number
  readonly endMs: number
  readonly attributes: SpanAttributes
  /** Additional attributes in an object shared with other spans (see RequestAttributes). */
  readonly sharedAttributes?: SpanAttributes
  /** The error message, if the operation failed. */
  readonly error?: string | undefined
}

/**
 * Receives finished spans. An implementation must read each span synchronously and must not retain
 * its strings.
 */
export interface SpanSink {
  add(span: Span): void
}

const HEX_POOL = new RandomHexPool()

export function newTraceId(): string {
  return HEX_POOL.take(32)
}

export function newSpanId(): string {
  return HEX_POOL.take(16)
}

/**
 * Returns the offset that converts `performance.now()` to Unix time in ms, based on the current
 * wall clock.
 */
export function epochOffsetMs(): number {
  return Date.now() - performance.now()
}
