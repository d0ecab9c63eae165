import { BoundedMap } from '../../../std/bounded-map.ts'
import type { RequestDocument, RequestFilter } from './request-operations.ts'
import type { RequestUse, RequestWatcher } from '../../proxy/request-telemetry.ts'
import type { Outcome } from '../../routing/client-exchange.ts'
import { WindowCounter } from '../../../std/window-counter.ts'
import { RequestDocuments } from './request-documents.ts'

/** Requests that a viewer gets in a second. */
export const SHOWN_PER_SECOND = 50

/** A viewer that asks no more has left. */
const VIEWER_GONE_MS = 5_000

/** Viewers at once; a further one takes the place of the first. */
const VIEWERS_MAX = 32

/** The header fields that are shown. */
const SHOWN_FIELDS = [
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
  'user-agent',
]

/** Requests that a viewer has not seen yet. */
export interface SeenRequests {
  readonly requests: readonly RequestDocument[]
  readonly skipped: number
}

interface Viewer {
  readonly filter: RequestFilter
  askedMs: number
  requests: RequestDocument[]
  skipped: number
  readonly matched: WindowCounter
}

/**
 * Gathers the requests that viewers watch on this node. Without a viewer each request costs one
 * comparison.
 */
export class RequestTap implements RequestWatcher {
  private readonly viewers = new BoundedMap<string, Viewer>(VIEWERS_MAX)
  private readonly documents: RequestDocuments
  isActive = false

  constructor(nodeId: string) {
    this.documents = new RequestDocuments(nodeId, SHOWN_FIELDS)
  }

  /** The requests since the viewer asked last; its first call begins to gather. */
  take(viewerId: string, filter: RequestFilter, nowMs: number): SeenRequests {
    this.dropOld(nowMs)
    const viewer = this.viewers.get(viewerId)
    if (viewer === undefined) {
      const none = { requests: [], skipped: 0 }
      this.viewers.set(viewerId, { filter, askedMs: nowMs, matched: new WindowCounter(), ...none })
      this.isActive = true
      return none
    }
    const { requests, skipped } = viewer
    Object.assign(viewer, { askedMs: nowMs, requests: [], skipped: 0 })
    return { requests, skipped }
  }

  finished(outcome: Outcome, { durationMs }: RequestUse, nowMs: number): void {
    this.dropOld(nowMs)
    // Whole seconds, so that the windows of all viewers begin together.
    const secondMs = Math.floor(nowMs / 1_000) * 1_000
    let document: RequestDocument | undefined
    for (const viewer of this.viewers.values()) {
      if (!matches(viewer.filter, outcome)) continue
      if (viewer.matched.add(secondMs) > SHOWN_PER_SECOND) viewer.skipped += 1
      else viewer.requests.push((document ??= this.documents.of(outcome, durationMs)))
    }
  }

  private dropOld(nowMs: number): void {
    for (const [id, { askedMs }] of this.viewers) {
      if (nowMs - askedMs > VIEWER_GONE_MS) this.viewers.delete(id)
    }
    this.isActive = this.viewers.size > 0
  }
}

function matches(filter: RequestFilter, { request, status }: Outcome): boolean {
  return (
    (filter.endpoint === undefined || request.endpointId === filter.endpoint) &&
    (filter.tenant === undefined || (request.tenantId ?? '') === filter.tenant) &&
    (filter.method === undefined || request.method === filter.method) &&
    (filter.status === undefined || isOfClass(status, filter.status))
  )
}

/** `404` is one status, `5xx` a class of them. */
function isOfClass(status: number, text: string): boolean {
  return text.endsWith('xx') ? text.startsWith(String(status).charAt(0)) : String(status) === text
}
