import { FairQueue } from '#std/fair-queue.ts'
import type { RouteKey } from '#core/routing-table/route-key.ts'
import { clientNetwork } from '#std/client-network.ts'

const ENDPOINT_QUEUE_LENGTH_MAX = 256
const QUEUE_LENGTH_MAX = 4_096

/**
 * Describes a request that waits for its endpoint to reconnect. `deadlineMs` is undefined the first
 * time that the request waits.
 */
export interface HoldOptions {
  readonly clientAddress?: string
  readonly deadlineMs?: number | undefined
  /** Extends the deadline while the endpoint's agent or node restarts. */
  readonly restartDeadlineMs?: number | undefined
}

interface QueuedRequest {
  /** Removes the request from both the per-endpoint queue and the node-wide queue. */
  readonly dequeue: () => void
  readonly resume: () => void
}

/**
 * Holds requests for endpoints that have just lost their upstreams, until they reconnect. When a
 * queue is full, a request from the client with the most held requests is evicted.
 */
export class EndpointHolds {
  /** The waiting requests of each endpoint. Empty queues are removed. */
  private readonly queuesByEndpoint = new Map<RouteKey, FairQueue<QueuedRequest>>()
  private readonly globalQueue = new FairQueue<QueuedRequest>()
  private readonly holdMs: number

  /** `holdMs` is the maximum hold time. 0 disables holding. */
  constructor(holdMs: number) {
    this.holdMs = holdMs
  }

  /**
   * Queues a request and calls `resume` exactly once: when the endpoint reconnects, when the
   * request is evicted, or at the deadline. Returns the deadline, which defaults to `holdMs` from
   * now. Returns undefined, without queuing the request, if the deadline has passed or the queue is
   * full.
   */
  add(routeKey: RouteKey, resume: () => void, holdOptions: HoldOptions = {}): number | undefined {
    const nowMs = performance.now()
    const { clientAddress = '', restartDeadlineMs = 0 } = holdOptions
    const deadlineMs = Math.max(holdOptions.deadlineMs ?? nowMs + this.holdMs, restartDeadlineMs)
    if (this.holdMs === 0 || deadlineMs <= nowMs) return undefined
    const client = clientNetwork(clientAddress)
    const queue = this.queuesByEndpoint.get(routeKey) ?? new FairQueue()
    const dequeue = (): void => {
      clearTimeout(timer)
      queue.remove(ticket)
      this.globalQueue.remove(globalTicket)
      if (queue.size === 0) this.queuesByEndpoint.delete(routeKey)
    }
    const queuedRequest = { dequeue, resume }
    const timer = setTimeout(() => {
      dequeue()
      resume()
    }, deadlineMs - nowMs)
    this.queuesByEndpoint.set(routeKey, queue)
    const ticket = queue.add(client, queuedRequest)
    const globalTicket = this.globalQueue.add(client, queuedRequest)
    const evicted =
      queue.evictAbove(ENDPOINT_QUEUE_LENGTH_MAX, ticket) ??
      this.globalQueue.evictAbove(QUEUE_LENGTH_MAX, globalTicket)
    evicted?.dequeue()
    if (evicted === queuedRequest) return undefined
    evicted?.resume()
    return deadlineMs
  }

  /** Resumes an endpoint's requests because it has a local or remote upstream again. */
  resumeRequests(routeKey: RouteKey): void {
    const queue = this.queuesByEndpoint.get(routeKey)
    if (queue === undefined) return
    // Dequeue all requests before resuming any. A resumed request may queue itself again, which
    // would otherwise cause an endless loop.
    const resumedRequests = Array.from({ length: queue.size }, () => queue.next() as QueuedRequest)
    for (const { dequeue } of resumedRequests) dequeue()
    for (const { resume } of resumedRequests) resume()
  }
}
