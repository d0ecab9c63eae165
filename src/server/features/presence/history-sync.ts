import type { ClusterTable } from '../../../cluster/cluster-table.ts'
import type { ClusterNode } from '../../../cluster/node.ts'
import type { Logger } from '../../../log/logger.ts'
import { describeError } from '../../../std/errors.ts'
import { defineCall, textBody, type Calls, handler } from '../../rpc/call.ts'
import { readPages } from '../../rpc/peer-pages.ts'
import type { EndpointHistory, EndpointRecord } from './endpoint-history.ts'
import { pageOf } from '../../rpc/page.ts'

/** Asks for the page after a cursor, or the first one. */
const HISTORY_CALL = defineCall<string | null, HistoryPage>({
  name: 'endpoint-history',
  parse: (cursor) => textBody(cursor) ?? null,
  merge: 'primary',
})

/** Records in one response: 5,000 of the longest names stay below the limit of a call. */
const RECORDS_MAX = 5_000

/** Nodes that are asked: the first of them may have started just now, too. */
const NODES_ASKED = 3

interface HistoryPage {
  readonly records: readonly EndpointRecord[]
  readonly next?: string | undefined
}

export interface HistorySyncOptions {
  readonly table: ClusterTable
  readonly calls: Calls
  readonly history: EndpointHistory
  readonly logger: Logger
}

/** Gives a node that starts the history of endpoints that other nodes have. */
export class HistorySync {
  readonly handler = handler(HISTORY_CALL, (cursor) => this.page(cursor))
  private readonly options: HistorySyncOptions
  private readonly asked = new Set<string>()

  constructor(options: HistorySyncOptions) {
    this.options = options
  }

  /** Another node has joined or changed. */
  met(node: ClusterNode): void {
    const { table } = this.options
    const isReady = node.status === 'reachable' && node.features.has('node-calls')
    if (!isReady || node === table.localNode || this.asked.has(node.id)) return
    if (this.asked.size >= NODES_ASKED) return
    this.asked.add(node.id)
    void this.fetch(node.id)
  }

  private async fetch(nodeId: string): Promise<void> {
    const { calls, history, logger } = this.options
    try {
      const paging = { first: null, next: ({ next }: HistoryPage) => next }
      const pages = await readPages(calls, nodeId, HISTORY_CALL, paging)
      history.merge(
        pages.flatMap(({ records }) => records),
        Date.now(),
      )
    } catch (error) {
      // Another node is asked when it joins, or this one when it is back.
      this.asked.delete(nodeId)
      logger.debug('no history of endpoints', { 'node-id': nodeId, reason: describeError(error) })
    }
  }

  private page(cursor: string | null): HistoryPage {
    const records = this.options.history.records('all', Date.now())
    const { items, next } = pageOf(records, {
      keyOf: ({ routeKey }) => [0, routeKey],
      limit: RECORDS_MAX,
      cursor: cursor ?? undefined,
    })
    return { records: items, next }
  }
}
