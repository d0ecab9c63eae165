import { randomUUID } from 'node:crypto'
import { shaped } from '../../../std/shape.ts'
import type { EventStream } from '../../admin/api/event-stream.ts'
import { defineCall, handler } from '../../rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type RequestFilter,
  type RequestsDocument,
  type RequestSource,
  REQUEST_OPERATIONS,
} from './request-operations.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { SHOWN_PER_SECOND, RequestTap, type SeenRequests } from './request-tap.ts'

const parseQuestion = shaped({ viewerId: 'text', filter: 'object' })
const parseFilter = shaped({ endpoint: 'text?', tenant: 'text?', method: 'text?', status: 'text?' })

const REQUESTS_CALL = defineCall<RequestQuestion, SeenRequests>({
  name: 'requests',
  parse: (body) => {
    const question = parseQuestion(body)
    return parseFilter(question?.filter) && question
  },
  // Requests are private, so untrusted peers that can reach the gossip port must not read them.
  needsSecret: true,
  merge: joined,
})

/** How often to poll the nodes for new requests. */
const POLL_MS = 1_000

/** The RPC payload: who is watching, and their filter. */
interface RequestQuestion {
  readonly viewerId: string
  readonly filter: RequestFilter
}

/** Streams the completed requests of all nodes by polling each node for new ones. */
class RequestFeed implements RequestSource {
  readonly handlers = [
    handler(REQUESTS_CALL, ({ viewerId, filter }) =>
      this.watcher.take(viewerId, filter, performance.now()),
    ),
  ]
  /** Buffers this process's requests. */
  readonly watcher: RequestTap
  private readonly node: NodeServices

  constructor(node: NodeServices) {
    this.node = node
    this.watcher = new RequestTap(node.nodeId)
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
    const { table, calls } = this.node
    const { results, missing } = await gather(calls, reachableIds(table), REQUESTS_CALL, question)
    const { requests: seen, skipped } = joined(results)
    const requests = seen.toSorted((a, b) => (a.time < b.time ? -1 : 1))
    return {
      requests: requests.slice(0, SHOWN_PER_SECOND),
      skipped: skipped + Math.max(0, requests.length - SHOWN_PER_SECOND),
      missing_nodes: missing,
    }
  }
}

export const requestFeed = defineFeature({
  operations: REQUEST_OPERATIONS,
  build: (node) => new RequestFeed(node),
})

function joined(parts: readonly SeenRequests[]): SeenRequests {
  return {
    requests: parts.flatMap(({ requests }) => requests),
    skipped: parts.reduce((sum, { skipped }) => sum + skipped, 0),
  }
}
