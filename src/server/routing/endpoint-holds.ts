import { FairQueue } from '../../std/fair-queue.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { clientNetwork } from '../../std/client-network.ts'

const WAITING_PER_ENDPOINT_MAX = 256
const WAITING_MAX = 4_096

/** A held request's client and deadline. The deadline is undefined on the first hold. */
export interface Hold {
  readonly clientAddress?: string
  readonly untilMs?: number | undefined
}

interface Waiting {
  /** Removes the request from both queues. */
  readonly leave: () => void
  readonly resume: () => void
}

/**
 * Holds requests for endpoints that have just lost their upstreams, until they reconnect. When a
 * queue is full, a request from the client with the most held requests is evicted.
 */
export class EndpointHolds {
  /** Empty queues are removed. */
  private readonly byEndpoint = new Map<RouteKey, FairQueue<Waiting>>()
  private readonly all = new FairQueue<Waiting>(WAITING_MAX)
  private readonly holdMs: number

  /** `holdMs` is the maximum hold time. 0 disables holding. */
  constructor(holdMs: number) {
    this.holdMs = holdMs
  }

  /**
   * Holds a request and calls `resume` exactly once: when the endpoint returns, when the request is
   * evicted, or at the deadline. Returns the deadline, which is set here on a request's first hold.
   * Returns undefined, without holding, if the deadline has passed or too many requests are held.
   */
  add(routeKey: RouteKey, resume: () => void, hold: Hold = {}): number | undefined {
    const nowMs = performance.now()
    const { clientAddress = '', untilMs = nowMs + this.holdMs } = hold
    if (untilMs <= nowMs) return undefined
    const client = clientNetwork(clientAddress)
    const queue = this.byEndpoint.get(routeKey) ?? new FairQueue(WAITING_PER_ENDPOINT_MAX)
    const leave = (): void => {
      clearTimeout(timer)
      queue.remove(client, waiting)
      this.all.remove(client, waiting)
      if (queue.size === 0) this.byEndpoint.delete(routeKey)
    }
    const waiting = { leave, resume }
    const timer = setTimeout(() => {
      leave()
      resume()
    }, untilMs - nowMs)
    this.byEndpoint.set(routeKey, queue)
    const displaced = queue.add(client, waiting)
    displaced?.leave()
    const dropped = displaced === waiting ? undefined : this.all.add(client, waiting)
    dropped?.leave()
    if (displaced === waiting || dropped === waiting) return undefined
    displaced?.resume()
    dropped?.resume()
    return untilMs
  }

  /** Resumes an endpoint's requests because it has a local or remote upstream again. */
  appeared(routeKey: RouteKey): void {
    const queue = this.byEndpoint.get(routeKey)
    if (queue === undefined) return
    // Dequeue all requests before resuming any, or one that is held again would be resumed in an
    // endless loop.
    const woken = Array.from({ length: queue.size }, () => queue.next() as Waiting)
    for (const { leave } of woken) leave()
    for (const { resume } of woken) resume()
  }
}
