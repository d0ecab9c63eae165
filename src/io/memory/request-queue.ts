import { FairQueue } from '#std/fair-queue.ts'

export interface AwaitedService {
  readonly isTls: boolean
  /** The number of its requests that hold a reservation. */
  awaitedCount: number
}

/** A request that waits for memory before it is sent to its service. */
export interface WaitingRequest {
  readonly service: AwaitedService
  readonly client: string
  /** How much of its body can arrive while it waits. */
  readonly bodyBytes: number
  readonly start: () => void
}

interface ServiceQueue {
  readonly requests: FairQueue<WaitingRequest>
  bodyBytes: number
}

/** The requests that wait for memory. Services take turns, and so do each service's clients. */
export class RequestQueue {
  /** The total of the waiting requests' bodies. */
  bodyBytes = 0
  /** The services that have waiting requests, in the order of their turns. */
  private readonly queues = new Map<AwaitedService, ServiceQueue>()

  get isEmpty(): boolean {
    return this.queues.size === 0
  }

  getBodyBytes(service: AwaitedService): number {
    return this.queues.get(service)?.bodyBytes ?? 0
  }

  /** Returns a function that cancels the request. Call that at most once, and before it starts. */
  add(request: WaitingRequest): () => void {
    const { service, client, bodyBytes } = request
    const queue = this.queues.get(service) ?? { requests: new FairQueue(), bodyBytes: 0 }
    this.queues.set(service, queue)
    const ticket = queue.requests.add(client, request)
    queue.bodyBytes += bodyBytes
    this.bodyBytes += bodyBytes
    return () => {
      queue.requests.remove(ticket)
      this.onRemoved(queue, request)
    }
  }

  /** Starts requests until `mayStart` is false for every service that still has some. */
  serve(mayStart: (service: AwaitedService) => boolean): void {
    for (const [service, queue] of this.queues) {
      if (!mayStart(service)) continue
      // This moves the service to the end, where the loop visits it again.
      this.queues.delete(service)
      this.queues.set(service, queue)
      const request = queue.requests.next() as WaitingRequest
      this.onRemoved(queue, request)
      request.start()
    }
  }

  private onRemoved(queue: ServiceQueue, request: WaitingRequest): void {
    queue.bodyBytes -= request.bodyBytes
    this.bodyBytes -= request.bodyBytes
    if (queue.requests.size === 0) this.queues.delete(request.service)
  }
}
