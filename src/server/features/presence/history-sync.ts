import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { type ClusterNode, hasAnnounced } from '#core/routing-table/node.ts'
import type { Logger } from '#io/log/logger.ts'
import { describeError } from '#std/errors.ts'
import { defineCall, parseTextBody, type Calls, createCallHandler } from '../../cluster/rpc/call.ts'
import { readPages } from '../../cluster/rpc/peer-pages.ts'
import type { EndpointHistory, EndpointRecord } from './endpoint-history.ts'
import { paginate } from '../../cluster/rpc/page.ts'

/** RPC that fetches the history page after a cursor, or the first page for null. */
const HISTORY_CALL = defineCall<string | null, HistoryPage>({
  name: 'endpoint-history',
  parse: (cursor) => parseTextBody(cursor) ?? null,
  merge: 'primary',
})

/** The page size. 5,000 records with the longest possible names stay below the RPC size limit. */
const RECORDS_PER_PAGE_MAX = 5_000

/** How many peers to sync from. More than one, because the first peer may have just started too. */
const SYNC_PEERS_MAX = 3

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

/** Syncs the endpoint history from peers when a node starts. */
export class HistorySync {
  readonly handler = createCallHandler(HISTORY_CALL, (cursor) => this.readPage(cursor))
  private readonly options: HistorySyncOptions
  private readonly syncedPeers = new Set<string>()

  constructor(options: HistorySyncOptions) {
    this.options = options
  }

  /** Called when a peer has joined or changed. */
  onNodeChanged(node: ClusterNode): void {
    const { table } = this.options
    const isReady = node.status === 'reachable' && hasAnnounced(node)
    if (!isReady || node === table.localNode || this.syncedPeers.has(node.id)) return
    if (this.syncedPeers.size >= SYNC_PEERS_MAX) return
    this.syncedPeers.add(node.id)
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
      // Remove the peer from the synced set, so that the sync is retried with the next peer that
      // joins or reconnects.
      this.syncedPeers.delete(nodeId)
      logger.debug('failed to sync the endpoint history', {
        'node-id': nodeId,
        reason: describeError(error),
      })
    }
  }

  private readPage(cursor: string | null): HistoryPage {
    const records = this.options.history.records('all', Date.now())
    const { items, next } = paginate(records, {
      getKey: ({ routeKey }) => [0, routeKey],
      limit: RECORDS_PER_PAGE_MAX,
      cursor: cursor ?? undefined,
    })
    return { records: items, next }
  }
}
