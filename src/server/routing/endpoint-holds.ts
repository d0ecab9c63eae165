import { FairQueue } from '../../std/fair-queue.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { clientNetwork } from '../../std/client-network.ts'

const HELD_PER_ENDPOINT_MAX = 256
const HELD_MAX = 4_096

/**
 * Describes a request that waits for its endpoint to reconnect. `deadlineMs` is undefined the first
 * time that the request waits.
 */
export interface Hold {
  readonly clientAddress?: string
  readonly deadlineMs?: number | undefined
}

interface HeldRequest {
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
  private readonly byEndpoint = new Map<RouteKey, FairQueue<HeldRequest>>()
  private readonly all = new FairQueue<HeldRequest>(HELD_MAX)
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
  add(routeKey: RouteKey, resume: () => void, hold: Hold = {}): number | undefined {
    const nowMs = performance.now()
    const { clientAddress = '', deadlineMs = nowMs + this.holdMs } = hold
    if (deadlineMs <= nowMs) return undefined
    const client = clientNetwork(clientAddress)
    const queue = this.byEndpoint.get(routeKey) ?? new FairQueue(HELD_PER_ENDPOINT_MAX)
    const dequeue = (): void => {
      clearTimeout(timer)
      queue.remove(client, held)
      this.all.remove(client, held)
      if (queue.size === 0) this.byEndpoint.delete(routeKey)
    }
    const held = { dequeue, resume }
    const timer = setTimeout(() => {
      dequeue()
      resume()
    }, deadlineMs - nowMs)
    this.byEndpoint.set(routeKey, queue)
    const displaced = queue.add(client, held)
    displaced?.dequeue()
    const dropped = displaced === held ? undefined : this.all.add(client, held)
    dropped?.dequeue()
    if (displaced === held || dropped === held) return undefined
    displaced?.resume()
    dropped?.resume()
    return deadlineMs
  }

  /** Resumes an endpoint's requests because it has a local or remote upstream again. */
  appeared(routeKey: RouteKey): void {
    const queue = this.byEndpoint.get(routeKey)
    if (queue === undefined) return
    // Dequeue all requests before resuming any. A resumed request may queue itself again, which
    // would otherwise cause an endless loop.
    const woken = Array.from({ length: queue.size }, () => queue.next() as HeldRequest)
    for (const { dequeue } of woken) dequeue()
    for (const { resume } of woken) resume()
  }
}
