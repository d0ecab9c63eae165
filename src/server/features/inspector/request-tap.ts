import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { RequestDocument, RequestFilter } from './request-operations.ts'
import type { RequestUsage, RequestWatcher } from '../../proxy/request-telemetry.ts'
import { methodLabel } from '../../ingress/edge/edge-request.ts'
import type { Outcome } from '../../proxy/routing/client-exchange.ts'
import { WindowCounter } from '#std/window-counter.ts'
import { classifyOutcome } from '../../proxy/request-outcome.ts'
import { getRequestedKey, RecentRequests, selectRecent } from './recent-requests.ts'
import { getTenantId, RequestDocumentBuilder } from './request-documents.ts'

/**
 * The maximum number of requests per second that are streamed to one viewer (an admin API client).
 */
export const STREAMED_REQUESTS_PER_SECOND_MAX = 50

/** A viewer that has not polled for this long is evicted. */
const VIEWER_TIMEOUT_MS = 5_000

/** The maximum number of concurrent viewers. A new viewer evicts the oldest. */
const VIEWERS_MAX = 32

/** The allowlist of headers shown in the live request stream. */
const SHOWN_HEADERS = [
  'accept',
  'cache-control',
  'content-encoding',
  'content-length',
  'content-type',
  'etag',
  'location',
  'referer',
  'retry-after',
  'server',
  'transfer-encoding',
  'upgrade',
  'user-agent',
]

/** The requests collected for a viewer since its last poll. */
export interface RequestBatch {
  readonly requests: readonly RequestDocument[]
  readonly skipped: number
  /** The sample of earlier requests, if it was asked for. */
  readonly recent?: readonly RequestDocument[]
}

interface Viewer {
  readonly filter: RequestFilter
  lastPollAtMs: number
  requests: RequestDocument[]
  skipped: number
  readonly rateCounter: WindowCounter
}

/**
 * Buffers this process's completed requests for clients of the live request stream (viewers), and
 * samples them for viewers that connect later.
 */
export class RequestTap implements RequestWatcher {
  private readonly viewers = new BoundedMap<string, Viewer>(VIEWERS_MAX)
  private readonly documentBuilder: RequestDocumentBuilder
  private readonly recent: RecentRequests
  readonly isActive = true

  constructor(nodeId: string, table: ClusterTable) {
    this.recent = new RecentRequests(table)
    this.documentBuilder = new RequestDocumentBuilder(nodeId, SHOWN_HEADERS)
  }

  /**
   * Returns the requests completed since the viewer's last poll. The first call registers the
   * viewer and returns an empty batch.
   */
  take(viewerId: string, filter: RequestFilter, nowMs: number): RequestBatch {
    this.evictIdleViewers(nowMs)
    const viewer = this.viewers.get(viewerId)
    if (viewer === undefined) {
      const emptyBatch = { requests: [], skipped: 0 }
      this.viewers.set(viewerId, {
        filter,
        lastPollAtMs: nowMs,
        rateCounter: new WindowCounter(),
        ...emptyBatch,
      })
      return emptyBatch
    }
    const { requests, skipped } = viewer
    viewer.lastPollAtMs = nowMs
    viewer.requests = []
    viewer.skipped = 0
    return { requests, skipped }
  }

  listRecent(filter: RequestFilter, nowMs: number): RequestDocument[] {
    return selectRecent(this.recent.list(nowMs).filter((request) => matchesFilter(filter, request)))
  }

  /** Drops expired samples and idle viewers. */
  prune(nowMs: number): void {
    this.recent.prune(nowMs)
    this.evictIdleViewers(nowMs)
  }

  finished(outcome: Outcome, usage: RequestUsage, nowMs: number): void {
    const routeKey = getRequestedKey(outcome)
    const sample = this.recent.getSample(routeKey, outcome)
    const streamed = this.viewers.size > 0 ? this.stream(outcome, usage, nowMs) : undefined
    if (!sample.admit(routeKey, nowMs)) return
    sample.add(routeKey, streamed ?? this.documentBuilder.build(outcome, usage.durationMs), nowMs)
  }

  /** Buffers a request for the viewers that want it. Returns its document if one was built. */
  private stream(
    outcome: Outcome,
    { durationMs }: RequestUsage,
    nowMs: number,
  ): RequestDocument | undefined {
    this.evictIdleViewers(nowMs)
    // Round down to whole seconds, so that the rate limit windows of all viewers are aligned.
    const secondStartMs = Math.floor(nowMs / 1_000) * 1_000
    const { request, status } = outcome
    const fields = {
      endpoint_id: request.endpointId,
      tenant_id: getTenantId(request),
      method: methodLabel(request),
      status,
      outcome: classifyOutcome(outcome),
    }
    let document: RequestDocument | undefined
    for (const viewer of this.viewers.values()) {
      if (!matchesFilter(viewer.filter, fields)) continue
      if (viewer.rateCounter.add(secondStartMs) > STREAMED_REQUESTS_PER_SECOND_MAX)
        viewer.skipped += 1
      else viewer.requests.push((document ??= this.documentBuilder.build(outcome, durationMs)))
    }
    return document
  }

  private evictIdleViewers(nowMs: number): void {
    for (const [id, { lastPollAtMs }] of this.viewers) {
      if (nowMs - lastPollAtMs > VIEWER_TIMEOUT_MS) this.viewers.delete(id)
    }
  }
}

export function matchesFilter(
  filter: RequestFilter,
  request: Pick<RequestDocument, 'endpoint_id' | 'tenant_id' | 'method' | 'status' | 'outcome'>,
): boolean {
  const { status, outcome = '' } = request
  return (
    (filter.endpoint === undefined || request.endpoint_id === filter.endpoint) &&
    (filter.tenant === undefined || (request.tenant_id ?? '') === filter.tenant) &&
    (filter.method === undefined || request.method === filter.method) &&
    (!filter.outcome?.length || filter.outcome.includes(outcome)) &&
    (filter.status === undefined || matchesStatus(status, filter.status))
  )
}

/** Matches a status against an exact code (`404`) or a class (`5xx`). */
function matchesStatus(status: number, pattern: string): boolean {
  return pattern.endsWith('xx')
    ? pattern.startsWith(String(status).charAt(0))
    : String(status) === pattern
}
