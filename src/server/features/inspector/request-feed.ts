import { randomUUID } from 'node:crypto'
import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { EventStream } from '../../admin/api/event-stream.ts'
import type { RequestFilter, RequestsDocument } from './request-operations.ts'
import { gather, reachableIds, type PresenceCalls } from '../../calls/gather.ts'
import { SHOWN_PER_SECOND, type RequestTap, type SeenRequests } from './request-tap.ts'

const REQUESTS_CALL = 'requests'

/** How often the nodes are asked for new requests. */
const POLL_MS = 1_000

/** The viewer of a call, and what it wants to see. */
interface RequestQuestion {
  readonly viewerId: string
  readonly filter: RequestFilter
}

export interface RequestFeedOptions {
  readonly table: ClusterTable
  readonly calls: PresenceCalls
  /** The requests of this node. */
  readonly tap: RequestTap
}

/** Shows the requests of all nodes as they end: it asks each node for those that are new. */
export class RequestFeed {
  private readonly options: RequestFeedOptions

  constructor(options: RequestFeedOptions) {
    this.options = options
    const take = (body: unknown): SeenRequests => {
      const { viewerId, filter } = body as RequestQuestion
      return options.tap.take(viewerId, filter, performance.now())
    }
    // Requests are private: strangers that reach the gossip port must not read them.
    options.calls.handle(REQUESTS_CALL, take, { needsSecret: true })
  }

  watch(filter: RequestFilter, events: EventStream<RequestsDocument>): void {
    const question = { viewerId: randomUUID(), filter }
    let isAsking = false
    const poll = async (): Promise<void> => {
      if (isAsking) return
      isAsking = true
      const news = await this.ask(question)
      isAsking = false
      const { requests, skipped, missing_nodes: missing } = news
      if (requests.length + skipped + missing.length > 0) events.send({ data: news })
    }
    void poll()
    const timer = setInterval(() => void poll(), POLL_MS)
    events.onClose(() => clearInterval(timer))
  }

  private async ask(question: RequestQuestion): Promise<RequestsDocument> {
    const { table, calls } = this.options
    const call = { name: REQUESTS_CALL, body: question }
    const { results, missing } = await gather<SeenRequests>(calls, reachableIds(table), call)
    const requests = results
      .flatMap((seen) => seen.requests)
      .sort((a, b) => (a.time < b.time ? -1 : 1))
    const skipped = results.reduce((sum, seen) => sum + seen.skipped, 0)
    return {
      requests: requests.slice(0, SHOWN_PER_SECOND),
      skipped: skipped + Math.max(0, requests.length - SHOWN_PER_SECOND),
      missing_nodes: missing,
    }
  }
}
