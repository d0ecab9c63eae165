import { randomUUID } from 'node:crypto'
import { shapeValidator } from '#std/shape.ts'
import type { EventStream } from '../../admin/api/event-stream.ts'
import { defineCall, createCallHandler } from '../../cluster/rpc/call.ts'
import { type NodeServices, defineFeature } from '../feature.ts'
import { compareByTime, selectRecent } from './recent-requests.ts'
import {
  type RequestFilter,
  type RequestsDocument,
  type RequestStreamer,
  type WatchQuery,
  REQUEST_OPERATIONS,
} from './request-operations.ts'
import { gather, reachableIds } from '../../cluster/rpc/gather.ts'
import { STREAMED_REQUESTS_PER_SECOND_MAX, RequestTap, type RequestBatch } from './request-tap.ts'

const parseQuery = shapeValidator({ viewerId: 'text', filter: 'object', recent: 'boolean?' })
const parseFilter = shapeValidator({
  endpoint: 'text?',
  tenant: 'text?',
  method: 'text?',
  status: 'text?',
  outcome: 'list?',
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
const PRUNE_INTERVAL_MS = 60_000

/** The RPC payload: the ID of the client that is watching requests, and its filter. */
interface RequestQuery {
  readonly viewerId: string
  readonly filter: RequestFilter
  /** Set only in the poll that registers the viewer, so that no request is sent twice. */
  readonly recent?: boolean | undefined
}

/** Streams the completed requests of all nodes by polling each node for new ones. */
class RequestFeed implements RequestStreamer {
  readonly handlers = [
    createCallHandler(REQUESTS_CALL, ({ viewerId, filter, recent }) => ({
      ...this.watcher.take(viewerId, filter, performance.now()),
      ...(recent === true && { recent: this.watcher.listRecent(filter, performance.now()) }),
    })),
  ]
  /** Buffers this process's completed requests until they are polled. */
  readonly watcher: RequestTap
  private readonly node: NodeServices
  private readonly pruneTimer: NodeJS.Timeout

  constructor(node: NodeServices) {
    this.node = node
    this.watcher = new RequestTap(node.nodeId, node.table)
    this.pruneTimer = setInterval(() => this.watcher.prune(performance.now()), PRUNE_INTERVAL_MS)
    this.pruneTimer.unref()
  }

  close(): void {
    clearInterval(this.pruneTimer)
  }

  watch(
    { recent: wantsRecent, ...filter }: WatchQuery,
    events: EventStream<RequestsDocument>,
  ): void {
    const query = { viewerId: randomUUID(), filter }
    let isPolling = false
    const poll = async (recent = false): Promise<void> => {
      if (isPolling) return
      isPolling = true
      const batch = await this.fetchBatch({ ...query, recent })
      isPolling = false
      const { requests, skipped, missing_nodes: missingNodes } = batch
      if (recent || requests.length + skipped + missingNodes.length > 0)
        events.send({ data: batch })
    }
    void poll(wantsRecent)
    const timer = setInterval(() => void poll(), POLL_INTERVAL_MS)
    events.onClose(() => clearInterval(timer))
  }

  private async fetchBatch(query: RequestQuery): Promise<RequestsDocument> {
    const { table, calls, tenants } = this.node
    const { results, missing: missingNodes } = await gather(
      calls,
      reachableIds(table),
      REQUESTS_CALL,
      query,
    )
    const { requests: mergedRequests, skipped, recent } = mergeBatches(results)
    const requests = mergedRequests.toSorted(compareByTime)
    const ownRecent = recent.filter(
      ({ time, tenant_id: id = '' }) => Date.parse(time) >= tenants.deleted.getReusedAtMs(id),
    )
    return {
      requests: [...ownRecent, ...requests.slice(0, STREAMED_REQUESTS_PER_SECOND_MAX)],
      skipped: skipped + Math.max(0, requests.length - STREAMED_REQUESTS_PER_SECOND_MAX),
      missing_nodes: missingNodes,
    }
  }
}

export const requestFeed = defineFeature({
  operations: REQUEST_OPERATIONS,
  build: (node) => new RequestFeed(node),
})

function mergeBatches(batches: readonly RequestBatch[]): Required<RequestBatch> {
  return {
    recent: selectRecent(batches.flatMap(({ recent = [] }) => recent)),
    requests: batches.flatMap(({ requests }) => requests),
    skipped: batches.reduce((sum, { skipped }) => sum + skipped, 0),
  }
}
