import { randomUUID } from 'node:crypto'
import { shapeValidator } from '../../../std/shape.ts'
import type { EventStream } from '../../admin/api/event-stream.ts'
import { defineCall, createCallHandler } from '../../rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import {
  type RequestFilter,
  type RequestsDocument,
  type RequestStreamer,
  REQUEST_OPERATIONS,
} from './request-operations.ts'
import { gather, reachableIds } from '../../rpc/gather.ts'
import { STREAMED_REQUESTS_PER_SECOND_MAX, RequestTap, type RequestBatch } from './request-tap.ts'

const parseQuery = shapeValidator({ viewerId: 'text', filter: 'object' })
const parseFilter = shapeValidator({
  endpoint: 'text?',
  tenant: 'text?',
  method: 'text?',
  status: 'text?',
})

const REQUESTS_CALL = defineCall<RequestQuery, RequestBatch>({
  name: 'requests',
  parse: (body) => {
    const query = parseQuery(body)
    return parseFilter(query?.filter) && query
  },
  // Require the cluster secret, because requests may contain private data and untrusted peers may
  // reach the gossip port.
  needsSecret: true,
  merge: mergeBatches,
})

/** How often to poll the nodes for new requests. */
const POLL_INTERVAL_MS = 1_000

/** The RPC payload: the ID of the client that is watching requests, and its filter. */
interface RequestQuery {
  readonly viewerId: string
  readonly filter: RequestFilter
}

/** Streams the completed requests of all nodes by polling each node for new ones. */
class RequestFeed implements RequestStreamer {
  readonly handlers = [
    createCallHandler(REQUESTS_CALL, ({ viewerId, filter }) =>
      this.watcher.take(viewerId, filter, performance.now()),
    ),
  ]
  /** Buffers this process's completed requests until they are polled. */
  readonly watcher: RequestTap
  private readonly node: NodeServices

  constructor(node: NodeServices) {
    this.node = node
    this.watcher = new RequestTap(node.nodeId)
  }

  watch(filter: RequestFilter, events: EventStream<RequestsDocument>): void {
    const query = { viewerId: randomUUID(), filter }
    let isPolling = false
    const poll = async (): Promise<void> => {
      if (isPolling) return
      isPolling = true
      const batch = await this.fetchBatch(query)
      isPolling = false
      const { requests, skipped, missing_nodes: missingNodes } = batch
      if (requests.length + skipped + missingNodes.length > 0) events.send({ data: batch })
    }
    void poll()
    const timer = setInterval(() => void poll(), POLL_INTERVAL_MS)
    events.onClose(() => clearInterval(timer))
  }

  private async fetchBatch(query: RequestQuery): Promise<RequestsDocument> {
    const { table, calls } = this.node
    const { results, missing: missingNodes } = await gather(
      calls,
      reachableIds(table),
      REQUESTS_CALL,
      query,
    )
    const { requests: mergedRequests, skipped } = mergeBatches(results)
    const requests = mergedRequests.toSorted((a, b) => (a.time < b.time ? -1 : 1))
    return {
      requests: requests.slice(0, STREAMED_REQUESTS_PER_SECOND_MAX),
      skipped: skipped + Math.max(0, requests.length - STREAMED_REQUESTS_PER_SECOND_MAX),
      missing_nodes: missingNodes,
    }
  }
}

export const requestFeed = defineFeature({
  operations: REQUEST_OPERATIONS,
  build: (node) => new RequestFeed(node),
})

function mergeBatches(batches: readonly RequestBatch[]): RequestBatch {
  return {
    requests: batches.flatMap(({ requests }) => requests),
    skipped: batches.reduce((sum, { skipped }) => sum + skipped, 0),
  }
}
