import type { RawHeaders } from '#core/http/headers.ts'
import type { RequestHead } from '#core/http1/head/head-parser.ts'
import type { HeadRewriter } from '#io/net/http/head-rewrite.ts'
import type { ServiceDialer } from '#io/net/socket/socket-dialer.ts'
import { BoundedMap } from '#std/bounded-map.ts'
import type { ServiceAddress } from '../service/service-address.ts'
import { BODY_BYTES_MAX, BodyBudget, IN_FLIGHT_BYTES_MAX } from './body-budget.ts'
import type { BodyCopy } from './body-copy.ts'
import { getRecordingGap } from './recording-gap.ts'
import {
  isAssetRequest,
  isBrowserRequest,
  REQUESTS_MAX,
  RetainedRequests,
} from './retained-requests.ts'

/** The service that a request was sent to. */
export interface Destination {
  readonly service: ServiceAddress
  /** TLS settings, used if the service uses TLS. */
  readonly dialer: () => ServiceDialer
  /** Whether the agent uses HTTP/2 without TLS for this service. */
  readonly isH2c: boolean
  /** Timeout for the response headers. 0 disables it. */
  readonly timeoutMs: number
  readonly rewrite?: HeadRewriter | undefined
}

/** A request and its response. */
export interface RecordedRequest {
  readonly id: number
  readonly endpointId: string
  readonly destination: Destination
  /** When the request arrived (Unix time in ms). */
  readonly timeMs: number
  /** The head as the node sent it, before the listener's header rules. */
  readonly head: Readonly<RequestHead>
  readonly body: BodyCopy
  /** Whether the exchange is still in progress. */
  readonly isPending: boolean
  /** The response status: 0 if there is none yet, or 499 if the client left before it. */
  readonly status: number
  readonly responseHeaders: Readonly<RawHeaders>
  readonly responseBody: BodyCopy
  readonly durationMs: number
  /** Why the service did not send a complete response. */
  readonly reason: string | undefined
  /** If this request is a replay, the ID of the original request. */
  readonly repeats: number | undefined
  /** Whether this replay differs from what the client sent. */
  readonly isEdited?: boolean
  /** Whether the request loaded part of a web page. Set once it has finished. */
  readonly asset?: boolean
  /** Whether the agent refused the request, for example for a missing password. */
  readonly rejected?: boolean
}

/** Size of each agent process's request ID range. The ranges are consecutive. */
const IDS_PER_PROCESS = 1e12
const PINNED_MAX = 10

/** Returns the index of the process that recorded the request. */
export function getProcessIndex(requestId: number): number {
  return Math.floor(requestId / IDS_PER_PROCESS)
}

/** The most recent requests of one agent process. */
export class RequestHistory {
  readonly budget: BodyBudget
  readonly inFlightBudget = new BodyBudget(BODY_BYTES_MAX, IN_FLIGHT_BYTES_MAX)
  private readonly finished = new RetainedRequests<RecordedRequest>()
  /** Maps the ID of each listed pending request to a function that returns its current state. */
  private readonly pending = new Map<number, () => Omit<RecordedRequest, 'id'>>()
  private readonly pinned = new BoundedMap<number, RecordedRequest>(PINNED_MAX)
  private lastId: number

  /** `processIndex` is 0 for the primary process. `bodyBytesMax` limits each request body. */
  constructor(processIndex = 0, bodyBytesMax?: number) {
    this.budget = new BodyBudget(bodyBytesMax)
    this.lastId = processIndex * IDS_PER_PROCESS
  }

  /** All recorded requests, newest first. */
  get allRequests(): readonly RecordedRequest[] {
    const pending = Array.from(this.pending, ([id, snapshot]) => ({ ...snapshot(), id }))
    return [...pending, ...this.finished.toArray()].toSorted((a, b) => b.id - a.id)
  }

  /** Returns the ID of a new request, and lists it as pending unless the list is full. */
  addPending(snapshot: () => Omit<RecordedRequest, 'id'>): number {
    const id = ++this.lastId
    if (this.pending.size < REQUESTS_MAX) this.pending.set(id, snapshot)
    return id
  }

  /** Adds a finished request. Pass `id` if the request was pending. */
  add(request: Omit<RecordedRequest, 'id'>, id = ++this.lastId): RecordedRequest {
    const asset = isAssetRequest(request.head, request.responseHeaders)
    const recordedRequest = { ...request, id, asset }
    this.pending.delete(id)
    this.finished.add(recordedRequest, {
      method: request.head.method,
      target: request.head.target,
      status: request.status,
      isReplayable: getRecordingGap(request) === undefined,
      isFromBrowser: isBrowserRequest(request.head.headers),
      asset,
      rejected: request.rejected,
      repeats: request.repeats,
    })
    if (this.pinned.has(id)) this.pin(recordedRequest)
    return recordedRequest
  }

  get(id: number): RecordedRequest | undefined {
    return this.allRequests.find((request) => request.id === id) ?? this.pinned.get(id)
  }

  /** Keeps a request available to `get` after its eviction, since the user may be editing it. */
  pin(request: RecordedRequest): void {
    this.pinned.delete(request.id)
    this.pinned.set(request.id, request)
  }
}
