import { headerValue, requestHeadBytes } from '#core/http/headers.ts'
import { TENANT_HEADER } from '#core/protocol/piko-headers.ts'
import type { ProcessMemory } from '#io/memory/process-memory.ts'
import type { Metrics } from '#io/metrics/metrics.ts'
import type { ClientRequest, InFlightHandler } from '#io/net/edge/client-request.ts'
import { Http1Request } from '#io/net/edge/http1-request.ts'
import { ERROR_REPLIES, type LocalReply } from '#io/net/http/local-reply.ts'
import type { OverloadControl } from '#io/net/limits/overload-control.ts'
import { PacedQueue } from '#io/net/limits/paced-queue.ts'
import { clientNetwork } from '#std/client-network.ts'
import type { QueueEntry } from '#std/overload-queue.ts'
import { WindowCounter } from '#std/window-counter.ts'
import type { AccessControl } from '../ingress/access/access-control.ts'
import type { Client } from '../ingress/access/client-address.ts'
import type { EdgeRequest } from '../ingress/edge/edge-request.ts'
import type { ConnectionMemory, ConnectionUse } from '../ingress/limits/connection-memory.ts'
import { getDeclaredBytes } from './exchange/memory-admission.ts'
import type { RefusedRequests } from './refused-requests.ts'

/** Enough to share each tunnel write among many requests, but only milliseconds of work. */
export const REQUESTS_PER_ITERATION = 64

/**
 * The time per iteration for starting requests. A request takes several iterations, so on a slow
 * CPU, full batches would make even the requests that never waited here miss their deadlines.
 */
export const START_MS_PER_ITERATION = 3

export const QUEUE_TIMEOUT_MS = 30_000

/** The queue may hold this fraction of the process's memory, up to QUEUE_BYTES_MAX. */
const MEMORY_FRACTION = 1 / 8
const QUEUE_BYTES_MAX = 512 * 1024 * 1024

/** A waiting request holds its objects, its head as bytes and as text, and one read of its body. */
const REQUEST_BYTES = 4 * 1024
const BODY_BYTES_MAX = 64 * 1024

/**
 * HTTP/2 clients keep sending while they wait, and waiting requests make garbage collection costly.
 * Once a batch of requests is abandoned within a second, HTTP/2 requests are refused above `size`.
 * That ends after `idleMs` without a refusal, or after `durationMsMax`, since clients that retry
 * at once would keep it going forever.
 */
export const SHEDDING = { size: 2 * REQUESTS_PER_ITERATION, idleMs: 1_000, durationMsMax: 60_000 }

const NO_RESPONSE_EVENTS = { drained: (): void => {}, closed: (): void => {} }

export interface RequestQueueOptions {
  readonly overload: OverloadControl
  readonly metrics: Metrics
  readonly accessControl: Pick<AccessControl, 'reject'>
  readonly memory: Pick<ProcessMemory, 'limitBytes' | 'adjustBytes'>
  readonly connectionMemory: Pick<ConnectionMemory, 'getUse'>
  readonly refusedRequests: Pick<RefusedRequests, 'recordOverload'>
}

/** What a request reveals about its endpoint before access control resolves it. */
type Destination = Pick<EdgeRequest, 'host' | 'endpointId' | 'isRoutedByHost' | 'headers'>

interface WaitingRequest extends InFlightHandler {
  readonly clientRequest: ClientRequest
  readonly request: EdgeRequest
  readonly client: Client
  /** The request with its endpoint resolved, once a loss has to be counted for that endpoint. */
  resolved?: EdgeRequest
  readonly byteCount: number
  readonly use: ConnectionUse | undefined
  readonly start: () => void
  isWaiting: boolean
}

/**
 * Holds the requests that a node has no CPU time for yet. They wait before access control, where a
 * client that gives up has cost only the parsing. Endpoints and client addresses take turns.
 */
export class RequestQueue {
  private readonly options: RequestQueueOptions
  private readonly queue: PacedQueue<WaitingRequest>
  private readonly bytesMax: number
  private readonly abandoned = new WindowCounter()
  private sheddingSinceMs = 0
  private sheddingUntilMs = 0
  private byteCount = 0

  constructor(options: RequestQueueOptions) {
    this.options = options
    this.bytesMax = Math.min(options.memory.limitBytes * MEMORY_FRACTION, QUEUE_BYTES_MAX)
    const start = (waiting: WaitingRequest): void => {
      this.release(waiting)
      waiting.start()
    }
    const schedule = (runBatch: () => void): void =>
      options.overload.schedule(() => {
        this.enforceLimits()
        runBatch()
      })
    this.queue = new PacedQueue(start, schedule, {
      size: REQUESTS_PER_ITERATION,
      workMsMax: START_MS_PER_ITERATION,
    })
    options.metrics.watchQueues('request', () => [this.queue])
  }

  /** Returns true if a new request may start now, followed by `charge`. Otherwise, call `add`. */
  tryAdmit(): boolean {
    return !this.options.overload.isSheddingEnabled || this.queue.tryAdmit()
  }

  charge(sinceMs: number): void {
    this.queue.charge(sinceMs)
  }

  /** Whether `shedStream` may refuse a request at present. */
  get isShedding(): boolean {
    return this.queue.size >= SHEDDING.size && performance.now() < this.sheddingUntilMs
  }

  /** Refuses an HTTP/2 request if both its endpoint and its client have their share queued. */
  shedStream(destination: Destination, clientIp: string): LocalReply | undefined {
    const similar = this.queue.peekIfFull(toKeys(destination, clientIp), SHEDDING.size)
    if (similar === undefined) return undefined
    const { idleMs, durationMsMax } = SHEDDING
    this.sheddingUntilMs = Math.min(
      performance.now() + idleMs,
      this.sheddingSinceMs + durationMsMax,
    )
    this.recordLoss(similar, true, clientIp)
    return ERROR_REPLIES.overloaded
  }

  /** Calls `start` when it is the request's turn, unless it has ended or was refused by then. */
  add(clientRequest: ClientRequest, request: EdgeRequest, client: Client, start: () => void): void {
    const { memory, connectionMemory } = this.options
    const waiting: WaitingRequest = {
      clientRequest,
      request,
      client,
      start,
      byteCount: estimateBytes(request),
      use: connectionMemory.getUse(clientRequest.socket),
      isWaiting: true,
      onClientDone: () => this.abandon(entry),
      reply: (reply) => {
        waiting.onClientDone()
        clientRequest.replyAndClose(reply)
      },
    }
    const entry = this.queue.add(waiting, toKeys(request, client.clientIp))
    this.byteCount += waiting.byteCount
    memory.adjustBytes(waiting.byteCount)
    waiting.use?.begin()
    // With a handler, the writer probes whether an HTTP/1.1 client that sent FIN is still there.
    if (!isUpgrade(clientRequest)) clientRequest.response.attach(NO_RESPONSE_EVENTS)
    clientRequest.begin(waiting)
    if (this.byteCount > this.bytesMax) this.enforceLimits()
  }

  /** Refuses the oldest requests. Since all take turns, those are from the source of the load. */
  private enforceLimits(): void {
    const nowMs = performance.now()
    for (let entry = this.queue.oldest; entry !== undefined; entry = this.queue.oldest) {
      if (this.byteCount <= this.bytesMax && nowMs - entry.addedAtMs < QUEUE_TIMEOUT_MS) return
      this.queue.remove(entry)
      this.release(entry.item)
      this.recordLoss(entry.item, true)
      this.refuse(entry.item.clientRequest)
    }
  }

  /** Keeps the connection open if possible, because a new handshake would add to the load. */
  private refuse(clientRequest: ClientRequest): void {
    const { response, body } = clientRequest
    const reply = ERROR_REPLIES.overloaded
    if (isUpgrade(clientRequest) || !body.isComplete) clientRequest.replyAndClose(reply)
    else response.sendReply(reply)
  }

  private recordLoss(lost: WaitingRequest, isRefused: boolean, ip = lost.client.clientIp): void {
    const { accessControl, refusedRequests } = this.options
    lost.resolved ??= accessControl.reject(
      lost.request,
      lost.client,
      ERROR_REPLIES.overloaded,
    ).request
    refusedRequests.recordOverload(lost.resolved, ip, isRefused)
  }

  private abandon(entry: QueueEntry<WaitingRequest>): void {
    if (!entry.item.isWaiting) return
    const nowMs = performance.now()
    this.release(entry.item)
    if (!this.queue.abandon(entry, nowMs)) return
    this.recordLoss(entry.item, false)
    if (this.abandoned.add(nowMs) < REQUESTS_PER_ITERATION) return
    this.sheddingSinceMs = nowMs
    this.sheddingUntilMs = nowMs + SHEDDING.idleMs
  }

  private release(waiting: WaitingRequest): void {
    waiting.isWaiting = false
    waiting.use?.end()
    this.byteCount -= waiting.byteCount
    this.options.memory.adjustBytes(-waiting.byteCount)
  }
}

/** Tenants may use the same endpoint ID, so the host and the tenant header are part of the key. */
function toKeys(destination: Destination, clientIp: string): string[] {
  const { host, endpointId = '', isRoutedByHost, headers } = destination
  const tenantId = headerValue(headers, TENANT_HEADER) ?? ''
  return [`${host} ${tenantId} ${isRoutedByHost ? '' : endpointId}`, clientNetwork(clientIp)]
}

function isUpgrade(clientRequest: ClientRequest): boolean {
  return clientRequest instanceof Http1Request && clientRequest.isUpgrade
}

function estimateBytes(request: EdgeRequest): number {
  const { method, target, headers } = request
  const bodyBytes = Math.min(getDeclaredBytes(request) ?? Infinity, BODY_BYTES_MAX)
  // HTTP/2 bodies are charged to the buffer budget as they arrive.
  const unchargedBytes = request.protocol === 'HTTP/2.0' ? 0 : bodyBytes
  return REQUEST_BYTES + 2 * requestHeadBytes(method, target, headers) + unchargedBytes
}
