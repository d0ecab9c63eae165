import type { ClusterTable } from '#core/routing-table/cluster-table.ts'
import { describeError } from '#std/errors.ts'
import { isObject } from '#std/shape.ts'
import { type Calls, defineCall } from '../../../cluster/rpc/call.ts'
import { type MissingNode, reachableIds } from '../../../cluster/rpc/gather.ts'
import type { AgentTable, AgentFeed } from './agent-table.ts'
import { parseReport } from './device-reports.ts'
import type { FeedPage, FeedCursors } from './local-agents.ts'
import { LAST_SEEN } from './last-seen.ts'

/** RPC that fetches the agent changes from each process of a node. */
export const CHANGES_CALL = defineCall<FeedCursors, readonly FeedPage[]>({
  name: 'agents.changes',
  parse: (cursors) => (isObject(cursors) ? cursors : undefined),
  merge: (results) => results.flat(),
})

/**
 * The maximum number of pages fetched from a node in one read. Ensures that the read finishes even
 * under a constant stream of changes.
 */
const PAGES_MAX = 1_000

interface NodeFeeds {
  readonly nodeId: string
  readonly feeds: Map<string, AgentFeed & { serial: number }>
  /** The read in flight, if any. */
  pendingRead: Promise<void> | undefined
  /** Why the node's change feeds could not be read, or undefined if they are up to date. */
  error: string | undefined
}

/**
 * Polls the agent change feeds of all processes in the cluster (local-agents.ts) and applies them
 * to the AgentTable.
 *
 * A node's response has one page per feed. A feed that is missing from the response is treated as
 * closed: its process has died or started a new feed. The feeds of an unreachable node are also
 * closed, and are read from the start when the node comes back.
 */
export class FeedReader {
  private readonly cluster: ClusterTable
  private readonly calls: Calls
  private readonly agents: AgentTable
  private readonly nodes = new Map<string, NodeFeeds>()

  constructor(cluster: ClusterTable, calls: Calls, agents: AgentTable) {
    this.cluster = cluster
    this.calls = calls
    this.agents = agents
  }

  /** The reachable nodes whose last read failed, or whose first read is still in progress. */
  get missingNodes(): MissingNode[] {
    return [...this.nodes].flatMap(([id, { error }]) => (error === undefined ? [] : { id, error }))
  }

  /**
   * Reads the changes from all nodes. Concurrent calls share each node's in-flight read. Never
   * rejects.
   */
  async read(): Promise<void> {
    const ids = reachableIds(this.cluster)
    for (const [id, node] of this.nodes) {
      if (ids.includes(id) || node.pendingRead !== undefined) continue
      for (const feed of node.feeds.values()) this.agents.closeFeed(feed)
      this.nodes.delete(id)
    }
    await Promise.all(ids.map(async (id) => this.readNode(id)))
  }

  private async readNode(nodeId: string): Promise<void> {
    const node = this.nodes.get(nodeId) ?? {
      nodeId,
      feeds: new Map(),
      pendingRead: undefined,
      error: 'its agents are still being read',
    }
    this.nodes.set(nodeId, node)
    const read = async (): Promise<void> => {
      node.error = await this.readPages(node).then(() => undefined, describeError)
      node.pendingRead = undefined
    }
    node.pendingRead ??= read()
    return node.pendingRead
  }

  private async readPages(node: NodeFeeds): Promise<void> {
    const { nodeId, feeds } = node
    for (let count = 0; count < PAGES_MAX; count++) {
      const cursors = Object.fromEntries(Array.from(feeds, ([id, { serial }]) => [id, serial]))
      const pages = await this.calls.call(nodeId, CHANGES_CALL, cursors)
      for (const page of pages) this.applyPage(node, page)
      if (pages.some(({ hasMore }) => hasMore)) {
        // Yield to the event loop. An RPC to the local node does no I/O, so this loop would
        // otherwise block it.
        await new Promise(setImmediate)
        continue
      }
      // Close old feeds only after all pages have been read. Otherwise an agent that is also in the
      // replacement feed would briefly appear offline.
      for (const [id, feed] of feeds) {
        if (pages.some(({ feedId }) => feedId === id)) continue
        this.agents.closeFeed(feed)
        feeds.delete(id)
      }
      return
    }
  }

  private applyPage({ nodeId, feeds }: NodeFeeds, { feedId, changes }: FeedPage): void {
    const feed = feeds.get(feedId) ?? { nodeId, serial: 0, readAtMs: 0 }
    feeds.set(feedId, feed)
    feed.readAtMs = Date.now()
    for (const change of changes) {
      const sighting = LAST_SEEN.parse(change.sighting)
      const reports = change.reports?.flatMap((report) => parseReport(report) ?? [])
      if (sighting !== undefined) this.agents.applyChange(feed, { ...change, sighting, reports })
      feed.serial = change.serial
    }
  }
}
