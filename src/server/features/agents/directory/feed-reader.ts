import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import { describeError } from '../../../../std/errors.ts'
import { isObject } from '../../../../std/shape.ts'
import { type Calls, defineCall } from '../../../rpc/call.ts'
import { type MissingNode, reachableIds } from '../../../rpc/gather.ts'
import type { AgentTable, Feed } from './agent-table.ts'
import type { FeedPage, FeedCursors } from './own-agents.ts'
import { LAST_SEEN } from './last-seen.ts'

/** Asks each process of a node for the changes of its agents. */
export const CHANGES_CALL = defineCall<FeedCursors, readonly FeedPage[]>({
  name: 'agents.changes',
  parse: (cursors) => (isObject(cursors) ? cursors : undefined),
  merge: (results) => results.flat(),
})

/** The most pages that one read takes from a node, so that it ends even if changes never stop. */
const PAGES_MAX = 1_000

interface NodeFeeds {
  readonly nodeId: string
  readonly feeds: Map<string, Feed & { serial: number }>
  /** The read that is in progress. */
  reading: Promise<void> | undefined
  /** Why the node's feeds are not up to date; undefined if they are. */
  error: string | undefined
}

/**
 * Reads the feeds of all processes of the cluster (own-agents.ts) into the AgentTable.
 *
 * Each response of a node has a page for each of its feeds. A feed that is missing from it has
 * ended, because its process died or started a new feed. The feeds of an unreachable node end, too;
 * when the node returns, they are read again from the start.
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
  get missing(): MissingNode[] {
    return [...this.nodes].flatMap(([id, { error }]) => (error === undefined ? [] : { id, error }))
  }

  /** Reads what has changed on all nodes. Concurrent calls share a node's read. Never rejects. */
  async read(): Promise<void> {
    const ids = reachableIds(this.cluster)
    for (const [id, node] of this.nodes) {
      if (ids.includes(id) || node.reading !== undefined) continue
      for (const feed of node.feeds.values()) this.agents.feedEnded(feed)
      this.nodes.delete(id)
    }
    await Promise.all(ids.map(async (id) => this.readNode(id)))
  }

  private async readNode(nodeId: string): Promise<void> {
    const node = this.nodes.get(nodeId) ?? {
      nodeId,
      feeds: new Map(),
      reading: undefined,
      error: 'its agents are still being read',
    }
    this.nodes.set(nodeId, node)
    node.reading ??= this.readPages(node)
      .then(() => undefined, describeError)
      .then((error) => void Object.assign(node, { error, reading: undefined }))
    return node.reading
  }

  private async readPages(node: NodeFeeds): Promise<void> {
    const { nodeId, feeds } = node
    for (let count = 0; count < PAGES_MAX; count++) {
      const cursors = Object.fromEntries(Array.from(feeds, ([id, { serial }]) => [id, serial]))
      const pages = await this.calls.call(nodeId, CHANGES_CALL, cursors)
      for (const page of pages) this.take(node, page)
      if (pages.some(({ hasMore }) => hasMore)) {
        // A node's call to itself does no I/O, so this loop would otherwise block the event loop.
        await new Promise(setImmediate)
        continue
      }
      // Old feeds end only after all pages are read. Otherwise an agent that is also in the feed's
      // successor would appear offline in between.
      for (const [id, feed] of feeds) {
        if (pages.some(({ feedId }) => feedId === id)) continue
        this.agents.feedEnded(feed)
        feeds.delete(id)
      }
      return
    }
  }

  private take({ nodeId, feeds }: NodeFeeds, { feedId, changes }: FeedPage): void {
    const feed = feeds.get(feedId) ?? { nodeId, serial: 0, readAtMs: 0 }
    feeds.set(feedId, feed)
    feed.readAtMs = Date.now()
    for (const change of changes) {
      if (LAST_SEEN.parse(change.sighting) !== undefined) this.agents.changed(feed, change)
      feed.serial = change.serial
    }
  }
}
