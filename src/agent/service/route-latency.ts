import { headerValue } from '#core/http/headers.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { ServiceRequest } from './service-request.ts'

/** A route is slow if its responses start after this long, on average. */
const SLOW_MS = 1_000

/** The weight of the latest response in the average. Many long polls are answered at once. */
const SAMPLE_WEIGHT = 1 / 16

const ROUTES_MAX = 1_000
const ROUTE_LENGTH_MAX = 200

/** Query values, and path segments that contain a digit, which are usually IDs. */
const VARIABLE_PARTS = /=[^&]*|\/[^/?\d]*\d[^/?]*/g

/** Names the requests that probably reach the same handler. */
export function getRoute({ head, headers, target }: ServiceRequest): string {
  const pattern = target.slice(0, ROUTE_LENGTH_MAX).replaceAll(VARIABLE_PARTS, '*')
  return `${head.method} ${pattern} ${headerValue(headers, 'host')}`.slice(0, ROUTE_LENGTH_MAX)
}

/** Learns which routes are slow to respond, such as long polls. */
export class RouteLatency {
  private readonly averagesMs = new BoundedMap<string, number>(ROUTES_MAX)

  isSlow(route: string): boolean {
    return (this.averagesMs.get(route) ?? 0) >= SLOW_MS
  }

  record(route: string, latencyMs: number): void {
    const averageMs = this.averagesMs.get(route) ?? latencyMs
    this.averagesMs.set(route, averageMs + (latencyMs - averageMs) * SAMPLE_WEIGHT)
  }
}
