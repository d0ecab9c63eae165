import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import {
  classifyOutcome,
  REQUEST_OUTCOMES,
  type RequestOutcome,
} from '../../proxy/request-outcome.ts'
import { KnownEndpoints } from '../../proxy/known-endpoints.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { toRouteKey } from '../../base/tenants/route-key.ts'
import type { RequestDocument } from './request-operations.ts'
import { RequestSample } from './request-sample.ts'

const KNOWN_BYTES_MAX = 512 * 1024
const UNKNOWN_BYTES_MAX = 32 * 1024
/** The number of requests in one response. At 4 KiB each, they fit an event stream's buffer. */
const SELECTED_REQUESTS_MAX = 200

type SamplesByOutcome = ReadonlyMap<RequestOutcome, RequestSample>

/**
 * A sample of this process's recent requests. Each outcome has its own budgets, one for known
 * endpoints and one for all other names, so neither successes nor made-up names displace the
 * failures of a real endpoint.
 */
export class RecentRequests {
  private readonly knownEndpoints: KnownEndpoints
  private readonly known = createSamples(KNOWN_BYTES_MAX)
  private readonly unknown = createSamples(UNKNOWN_BYTES_MAX)

  constructor(table: ClusterTable) {
    this.knownEndpoints = new KnownEndpoints(table)
  }

  /** Returns the sample that a request belongs in. */
  getSample(routeKey: RouteKey, result: Outcome): RequestSample {
    const samples = this.knownEndpoints.has(routeKey, result) ? this.known : this.unknown
    return samples.get(classifyOutcome(result)) as RequestSample
  }

  prune(nowMs: number): void {
    for (const sample of this.listSamples()) sample.prune(nowMs)
  }

  list(nowMs: number): RequestDocument[] {
    this.prune(nowMs)
    return this.listSamples().flatMap((sample) => sample.list())
  }

  private listSamples(): RequestSample[] {
    return [...this.known.values(), ...this.unknown.values()]
  }
}

function createSamples(bytesMax: number): SamplesByOutcome {
  return new Map(REQUEST_OUTCOMES.map((outcome) => [outcome, new RequestSample(bytesMax)]))
}

/** Returns the endpoint that a request asked for, even if it was rejected before routing. */
export function getRequestedKey({ routeKey, request }: Outcome): RouteKey {
  return (
    routeKey ??
    request.rejectedRouteKey ??
    toRouteKey(request.tenantId ?? '', request.endpointId ?? '')
  )
}

/**
 * Limits requests to one response, oldest first. Takes the newest request of every endpoint and
 * outcome before the second newest of any, so that a busy endpoint does not fill the response.
 */
export function selectRecent(requests: readonly RequestDocument[]): RequestDocument[] {
  const counts = new Map<string, number>()
  return requests
    .toSorted(compareByTime)
    .toReversed()
    .map((request) => {
      const key = JSON.stringify([request.tenant_id, request.endpoint_id, request.outcome])
      const rank = counts.get(key) ?? 0
      counts.set(key, rank + 1)
      return { request, rank }
    })
    .toSorted((a, b) => a.rank - b.rank)
    .slice(0, SELECTED_REQUESTS_MAX)
    .map(({ request }) => request)
    .toReversed()
    .toSorted(compareByTime)
}

export function compareByTime(a: RequestDocument, b: RequestDocument): number {
  return Number(a.time > b.time) - Number(a.time < b.time)
}
