import type { ClusterTable } from '../../../../cluster/cluster-table.ts'
import { describeError } from '../../../../std/errors.ts'
import { isObject } from '../../../../std/shape.ts'
import { type Caller, defineCall } from '../../../calls/call.ts'
import { type MissingNode, reachableIds } from '../../../calls/gather.ts'
import type { AgentTable, Feed } from './agent-table.ts'
import type { FeedPage, FeedPlaces } from './own-agents.ts'
import { SIGHTING } from './sighting.ts'

/** Asks each process of a node for the changes of its agents. */
export const CHANGES_CALL = defineCall<FeedPlaces, readonly FeedPage[]>({
  name: 'agents.changes',
  parse: (places) => (isObject(places) ? places : undefined),
  merge: (results) => results.flat(),
})

/** A node whose agents change faster than they are read is left until the next round. */
const PAGES_MAX = 1_000

interface NodeFeeds {
  readonly nodeId: string
  readonly feeds: Map<string, Feed & { serial: number }>
  reading: Promise<void> | undefined
  /** Why its feeds are not up to date; undefined when they are. */
  error: string | undefined
}

/** Follows the feeds of all processes of the cluster (own-agents.ts), and fills the table. */
export class FeedReader {
  private readonly cluster: ClusterTable
  private readonly calls: Caller
  private readonly agents: AgentTable
  private readonly nodes = new Map<string, NodeFeeds>()

  constructor(cluster: ClusterTable, calls: Caller, agents: AgentTable) {
    this.cluster = cluster
    this.calls = calls
    this.agents = agents
  }

  get missing(): MissingNode[] {
    return [...this.nodes].flatMap(([id, { error }]) => (error === undefined ? [] : { id, error }))
  }

  /** Reads what has changed. Calls at the same time share one question to a node. Never rejects. */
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
      const places = Object.fromEntries(Array.from(feeds, ([id, { serial }]) => [id, serial]))
      const pages = await this.calls.call(nodeId, CHANGES_CALL, places)
      for (const page of pages) this.take(node, page)
      if (pages.some(({ hasMore }) => hasMore)) {
        // The call of a node to itself does not leave the turn.
        await new Promise(setImmediate)
        continue
      }
      // Last, so that agents which the successor of a feed has are never gone in between.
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
      if (SIGHTING.parse(change.sighting) !== undefined) this.agents.changed(feed, change)
      feed.serial = change.serial
    }
  }
}
