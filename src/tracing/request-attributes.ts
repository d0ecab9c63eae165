import { detached } from '../log/detached.ts'
import { BoundedMap } from '../std/bounded-map.ts'
import { knownMethodsOf } from './environment.ts'
import type { SpanAttributes } from './span.ts'

/** Clients choose methods, so that the memory of what was asked for has a bound. */
const KNOWN_MAX = 1_024

/** The facts that several spans of a request share. */
export interface DescribedRequest {
  readonly endpointId: string
  readonly method: string
  /** 0 without a response. */
  readonly status: number
}

interface KnownRequest extends DescribedRequest {
  readonly attributes: SpanAttributes
}

/**
 * The attributes that most spans of a program repeat: one object for each endpoint, method and
 * status, so that each is encoded only once (OtlpSpans).
 */
export class RequestAttributes {
  /** The attributes of all spans. */
  private readonly program: SpanAttributes
  private readonly methods = knownMethodsOf()
  private readonly known = new BoundedMap<string, KnownRequest>(KNOWN_MAX)
  /** Several spans of a request ask for the same. */
  private last: KnownRequest | undefined

  constructor(program: SpanAttributes = {}) {
    this.program = program
  }

  of(request: DescribedRequest): SpanAttributes {
    if (this.last === undefined || !isSame(this.last, request)) this.last = this.find(request)
    return this.last.attributes
  }

  /** The name of a request's span. Clients must not choose it: backends index names. */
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
