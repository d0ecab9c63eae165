import { FairQueue } from '../../auth/fair-queue.ts'
import type { RouteKey } from '../../cluster/route-key.ts'
import { clientNetwork } from '../../std/client-network.ts'

const WAITING_PER_ENDPOINT_MAX = 256
const WAITING_MAX = 4_096

/** Who waits, and until when. A request that has not waited yet has no time. */
export interface Hold {
  readonly clientAddress?: string
  readonly untilMs?: number | undefined
}

interface Waiting {
  /** Gives up the request's places. */
  readonly leave: () => void
  readonly resume: () => void
}

/**
 * Requests for endpoints that disappeared moments ago, waiting for them to come back. When too many
 * wait, the client with the most makes room.
 */
export class EndpointHolds {
  /** No queue is empty. */
  private readonly byEndpoint = new Map<RouteKey, FairQueue<Waiting>>()
  private readonly all = new FairQueue<Waiting>(WAITING_MAX)
  private readonly holdMs: number

  /** A request waits for `holdMs` at most; 0: none waits. */
  constructor(holdMs: number) {
    this.holdMs = holdMs
  }

  /**
   * Calls `resume` once: when the endpoint came back, when the request makes room for another, or
   * at `untilMs`. Returns that time, which a request that waits for the first time gets here;
   * undefined when it is over, or too many wait.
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

  /** The endpoint has an upstream again, here or elsewhere. */
  appeared(routeKey: RouteKey): void {
    const queue = this.byEndpoint.get(routeKey)
    if (queue === undefined) return
    // All leave before the first resumes: one that waits on must not be resumed again, without end.
    const woken = Array.from({ length: queue.size }, () => queue.next() as Waiting)
    for (const { leave } of woken) leave()
    for (const { resume } of woken) resume()
  }
}
