import { copyString } from '../log/copy-string.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import { resolveKnownMethods } from './environment.ts'
import type { SpanAttributes } from './span.ts'

/** The cache must be bounded because clients control the request method. */
const CACHE_SIZE_MAX = 1_024

/** The request properties shared by several spans. */
export interface RequestSummary {
  readonly endpointId: string
  readonly method: string
  /** The HTTP response status, or 0 if there was no response. */
  readonly status: number
}

interface CacheEntry extends RequestSummary {
  readonly attributes: SpanAttributes
}

/**
 * Caches the attributes that most spans repeat. There is one object per combination of endpoint,
 * method and status, so that OtlpSpans encodes each only once.
 */
export class RequestAttributes {
  /** Attributes included in every span. */
  private readonly baseAttributes: SpanAttributes
  private readonly knownMethods = resolveKnownMethods()
  private readonly cache = new BoundedMap<string, CacheEntry>(CACHE_SIZE_MAX)
  /** The most recent entry, since several spans of one request look up the same attributes. */
  private lastEntry: CacheEntry | undefined

  constructor(baseAttributes: SpanAttributes = {}) {
    this.baseAttributes = baseAttributes
  }

  get(request: RequestSummary): SpanAttributes {
    if (this.lastEntry === undefined || !isSameRequest(this.lastEntry, request))
      this.lastEntry = this.getOrCreate(request)
    return this.lastEntry.attributes
  }

  /**
   * Returns the span name for a request. Unknown methods become `HTTP`, because backends index span
   * names and clients must not control them.
   */
  getSpanName(method: string): string {
    return this.knownMethods.has(method) ? method : 'HTTP'
  }

  private methodAttributes(method: string): SpanAttributes {
    if (this.knownMethods.has(method)) return { 'http.request.method': method }
    return { 'http.request.method': '_OTHER', 'http.request.method_original': method }
  }

  private getOrCreate(request: RequestSummary): CacheEntry {
    const { status } = request
    const key = `${status} ${request.method} ${request.endpointId}`
    const cachedEntry = this.cache.get(key)
    if (cachedEntry !== undefined) return cachedEntry
    const [endpointId, method] = [copyString(request.endpointId), copyString(request.method)]
    const attributes: SpanAttributes = {
      ...this.baseAttributes,
      'piko.endpoint': endpointId,
      ...this.methodAttributes(method),
      ...(status !== 0 && { 'http.response.status_code': status }),
    }
    const entry = { endpointId, method, status, attributes }
    this.cache.set(key, entry)
    return entry
  }
}

function isSameRequest(a: RequestSummary, b: RequestSummary): boolean {
  return a.status === b.status && a.endpointId === b.endpointId && a.method === b.method
}
