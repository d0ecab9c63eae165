import { randomBytes } from 'node:crypto'
import type { SpanContext } from './trace-context.ts'

const STOCK_BYTES = 4_096

/**
 * Random hexadecimal digits for ids. They are made in stock, because to ask the system for each id
 * and to convert it costs ten times as much. An id that is kept for long is copied: it is a part of
 * the stock, and would keep all of it in memory.
 */
class RandomDigits {
  private stock = ''
  private used = 0

  take(count: number): string {
    if (this.used + count > this.stock.length) {
      this.stock = randomBytes(STOCK_BYTES).toString('hex')
      this.used = 0
    }
    const start = this.used
    this.used += count
    return this.stock.slice(start, this.used)
  }
}

/** `server`: it handles a request; `client`: it sends one and waits for the response. */
export type SpanKind = 'server' | 'client'

/** By the names of OpenTelemetry's semantic conventions; Piko's own begin with `piko.`. */
export type SpanAttributes = Readonly<Record<string, string | number | boolean>>

/** A part of a request's way, with its time. */
export interface Span extends SpanContext {
  /** '' is the first span of its trace. */
  readonly parentId: string
  readonly name: string
  readonly kind: SpanKind
  /** Milliseconds since 1970, with fractions. */
  readonly startMs: number
  readonly endMs: number
  readonly attributes: SpanAttributes
  /** Further attributes, in an object that other spans have as well (RequestAttributes). */
  readonly common?: SpanAttributes
  /** Why it failed. */
  readonly error?: string | undefined
}

/** Takes spans that have ended. It reads them at once and keeps none of their texts. */
export interface SpanSink {
  add(span: Span): void
}

const DIGITS = new RandomDigits()

export function newTraceId(): string {
  return DIGITS.take(32)
}

export function newSpanId(): string {
  return DIGITS.take(16)
}

/** The time of `performance.now()` as milliseconds since 1970, by the clock as it is set now. */
export function epochOffsetMs(): number {
  return Date.now() - performance.now()
}
