import { detached } from '../log/detached.ts'
import { BoundedMap } from '../std/bounded-map.ts'
import { knownMethodsOf } from './environment.ts'
import type { SpanAttributes } from './span.ts'

/** The cache must be bounded because clients control the request method. */
const KNOWN_MAX = 1_024

/** The request properties shared by several spans. */
export interface DescribedRequest {
  readonly endpointId: string
  readonly method: string
  /** 0 if there was no response. */
  readonly status: number
}

interface KnownRequest extends DescribedRequest {
  readonly attributes: SpanAttributes
}

/**
 * Caches the attributes that most spans repeat. There is one object per combination of endpoint,
 * method and status, so that OtlpSpans encodes each only once.
 */
export class RequestAttributes {
  /** Attributes included in every span. */
  private readonly program: SpanAttributes
  private readonly methods = knownMethodsOf()
  private readonly known = new BoundedMap<string, KnownRequest>(KNOWN_MAX)
  /** The most recent entry, since several spans of one request look up the same attributes. */
  private last: KnownRequest | undefined

  constructor(program: SpanAttributes = {}) {
    this.program = program
  }

  of(request: DescribedRequest): SpanAttributes {
    if (this.last === undefined || !isSame(this.last, request)) this.last = this.find(request)
    return this.last.attributes
  }

  /**
   * Returns the span name for a request. Unknown methods become `HTTP`, because backends index span
   * names and clients must not control them.
   */
  nameOf(method: string): string {
    return this.methods.has(method) ? method : 'HTTP'
  }

  private methodAttributes(method: string): SpanAttributes {
    if (this.methods.has(method)) return { 'http.request.method': method }
    return { 'http.request.method': '_OTHER', 'http.request.method_original': method }
  }

  private find(request: DescribedRequest): KnownRequest {
    const { status } = request
    const key = `${status} ${request.method} ${request.endpointId}`
    const known = this.known.get(key)
    if (known !== undefined) return known
    const [endpointId, method] = [detached(request.endpointId), detached(request.method)]
    const attributes: SpanAttributes = {
      ...this.program,
      'piko.endpoint': endpointId,
      ...this.methodAttributes(method),
      ...(status !== 0 && { 'http.response.status_code': status }),
    }
    const found = { endpointId, method, status, attributes }
    this.known.set(key, found)
    return found
  }
}

function isSame(a: DescribedRequest, b: DescribedRequest): boolean {
  return a.status === b.status && a.endpointId === b.endpointId && a.method === b.method
}
