import type { RouteKey } from '#core/routing-table/route-key.ts'
import { WindowCounter } from '#std/window-counter.ts'
import { truncate } from '#std/truncate.ts'
import type { RequestDocument } from './request-operations.ts'

const RETENTION_MS = 15 * 60_000
/** How many requests are kept per endpoint. This is also the burst size of its rate limit. */
const REQUESTS_PER_ENDPOINT_MAX = 20
/** After a burst, one request per endpoint is sampled in each interval. */
const SAMPLE_INTERVAL_MS = 1_000
const BURST_MS = (REQUESTS_PER_ENDPOINT_MAX - 1) * SAMPLE_INTERVAL_MS
const SAMPLED_PER_SECOND_MAX = 100
const REQUEST_BYTES_MAX = 4 * 1024
const STRING_LENGTH_MAX = 512
/** Short enough for a request to fit even if JSON escapes every character that a client chose. */
const SHORT_STRING_LENGTH_MAX = 64

interface Entry {
  readonly request: RequestDocument
  readonly bytes: number
  readonly expiresAtMs: number
}

interface EndpointSample {
  readonly routeKey: RouteKey
  /** Oldest first, never empty. */
  readonly entries: Entry[]
  nextSampleAtMs: number
}

/**
 * Keeps the latest requests of each endpoint within a byte budget, measured as JSON. When the
 * budget is exceeded, the endpoint with the most requests loses its oldest.
 */
export class RequestSample {
  private readonly bytesMax: number
  private readonly endpoints = new Map<RouteKey, EndpointSample>()
  /** An endpoint's first request has its own rate limit, which busy endpoints cannot use up. */
  private readonly firstRequests = new WindowCounter()
  private readonly laterRequests = new WindowCounter()
  private bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Applies the rate limits. Runs for every request, so it must not allocate. */
  admit(routeKey: RouteKey, nowMs: number): boolean {
    const endpoint = this.endpoints.get(routeKey)
    if (endpoint !== undefined && nowMs < endpoint.nextSampleAtMs) return false
    const counter = endpoint === undefined ? this.firstRequests : this.laterRequests
    return counter.add(nowMs) <= SAMPLED_PER_SECOND_MAX
  }

  /** Stores a copy of an admitted request, because sliced strings retain the request head. */
  add(routeKey: RouteKey, request: RequestDocument, nowMs: number): void {
    const endpoint = this.endpoints.get(routeKey) ?? {
      routeKey: structuredClone(routeKey),
      entries: [],
      nextSampleAtMs: Number.NEGATIVE_INFINITY,
    }
    this.endpoints.set(endpoint.routeKey, endpoint)
    const json = serializeBounded(request)
    const bytes = Buffer.byteLength(json) + Buffer.byteLength(routeKey)
    const copy = JSON.parse(json) as RequestDocument
    endpoint.entries.push({ request: copy, bytes, expiresAtMs: nowMs + RETENTION_MS })
    endpoint.nextSampleAtMs =
      Math.max(endpoint.nextSampleAtMs, nowMs - BURST_MS) + SAMPLE_INTERVAL_MS
    this.bytes += bytes
    if (endpoint.entries.length > REQUESTS_PER_ENDPOINT_MAX) this.dropOldest(endpoint)
    while (this.bytes > this.bytesMax) this.dropOldest(this.findLargest())
  }

  prune(nowMs: number): void {
    for (const endpoint of this.endpoints.values()) {
      while ((endpoint.entries[0]?.expiresAtMs ?? Infinity) <= nowMs) this.dropOldest(endpoint)
    }
  }

  list(): RequestDocument[] {
    return [...this.endpoints.values()].flatMap(({ entries }) =>
      entries.map(({ request }) => request),
    )
  }

  /** Returns the endpoint with the most requests. In a tie, that is the one added first. */
  private findLargest(): EndpointSample {
    return [...this.endpoints.values()].reduce((largest, endpoint) =>
      endpoint.entries.length > largest.entries.length ? endpoint : largest,
    )
  }

  private dropOldest(endpoint: EndpointSample): void {
    this.bytes -= endpoint.entries.shift()?.bytes ?? 0
    if (endpoint.entries.length === 0) this.endpoints.delete(endpoint.routeKey)
  }
}

/** Truncates long strings. An oversized request also loses its headers. */
function serializeBounded(request: RequestDocument): string {
  const json = serializeTruncated(request, STRING_LENGTH_MAX)
  if (Buffer.byteLength(json) <= REQUEST_BYTES_MAX) return json
  const withoutHeaders = { ...request, request_headers: {}, response_headers: {} }
  return serializeTruncated(withoutHeaders, SHORT_STRING_LENGTH_MAX)
}

function serializeTruncated(request: RequestDocument, lengthMax: number): string {
  return JSON.stringify(request, (_name, value: unknown) =>
    typeof value === 'string' ? truncate(value, lengthMax) : value,
  )
}
