import { createHash } from 'node:crypto'
import type { Timers } from '#io/net/loop/timers.ts'
import {
  type Call,
  type Calls,
  type CallHandler,
  defineCall,
  createCallHandler,
  parseNoBody,
} from './call.ts'
import type { NodeOrder } from './node-order.ts'
import { PeerFeed } from './peer-feed.ts'
import { defineListCall, listHandler, readList } from './peer-pages.ts'

/**
 * The delay before a new peer's lists are fetched a second time. The second fetch covers updates
 * that the peer made before it discovered this node and started pushing to it.
 */
const REREAD_DELAY_MS = 5_000
const INITIAL_READS = 2

const RETRY_MS = 1_000

/** After this many failed reads a peer is skipped until it reconnects or restarts. */
const FAILURES_MAX = 30

const COMPARE_INTERVAL_MS = 10_000

export interface PeerListsDependencies {
  readonly calls: Calls
  readonly nodeOrder: Pick<NodeOrder, 'peers' | 'unreachablePeers' | 'getStartedMs' | 'mayRejoin'>
  readonly timers: Timers
}

/**
 * Options for PeerLists. Each `name` property is an RPC name. The callbacks must validate the data
 * that they receive from peers.
 */
export interface PeerListsOptions extends PeerListsDependencies {
  readonly updates: { readonly name: string; readonly onMessage: (message: unknown) => void }
  /** The RPC that compares digests. `getIds` returns the IDs of the local items, in any order. */
  readonly digest: { readonly name: string; readonly getIds: () => readonly string[] }
  /** The lists to replicate, in the order in which they are read. */
  readonly lists: readonly {
    readonly name: string
    readonly items: (key: string) => Iterable<unknown> | undefined
    readonly merge: (items: readonly unknown[], key: string) => void
  }[]
  /**
   * Returns the partition keys, if each list is partitioned by key. By default the lists are not
   * partitioned.
   */
  readonly keys?: () => Iterable<string>
  /**
   * Called before fetching the lists of a new or reconnected peer. If it rejects, the fetch fails.
   */
  readonly beforeRead?: ((nodeId: string) => Promise<void>) | undefined
}

interface PeerSyncState {
  readonly startedMs: number | undefined
  readsLeft: number
  failures: number
  dueMs: number
  reading?: Promise<void> | undefined
  /**
   * The local and remote digests from the last mismatch. The same mismatch does not trigger another
   * fetch, because lists at their size limit may never match exactly.
   */
  digests?: string
}

/**
 * Replicates bounded lists, such as events and webhook deliveries, across all nodes (see
 * README.md).
 *
 *     push      send each update to every peer immediately, in order
 *     read      fetch all lists from a new, restarted or returning peer, and again after 5 s
 *     compare   every 10 s, compare digests with the next peer; on a mismatch, fetch its lists
 *
 * The comparison (anti-entropy) recovers updates that a node delivered to only some peers before it
 * died.
 */
export class PeerLists<Message> {
  readonly handlers: readonly CallHandler[]
  readonly updates: PeerFeed<Message>
  private readonly options: PeerListsOptions
  private readonly digestCall: Call<null, string>
  private readonly peers = new Map<string, PeerSyncState>()
  private compareAtMs: number | undefined
  private compareIndex = 0

  constructor(options: PeerListsOptions) {
    this.options = options
    this.updates = new PeerFeed({ ...options, ...options.updates })
    this.digestCall = defineCall({
      name: options.digest.name,
      parse: parseNoBody,
      merge: 'primary',
    })
    this.handlers = [
      this.updates.handler,
      createCallHandler(this.digestCall, () => this.digest()),
      ...options.lists.map(({ name, items }) => listHandler(defineListCall(name), items)),
    ]
  }

  /** Whether the initial fetch from any peer is still pending. */
  get isBehind(): boolean {
    return this.options.nodeOrder.peers().some((id) => {
      const { readsLeft = INITIAL_READS, failures = 0 } = this.peers.get(id) ?? {}
      return readsLeft === INITIAL_READS && failures === 0
    })
  }

  /**
   * Starts any reads and comparisons that are due. Resolves once all in-flight reads finish. Never
   * rejects.
   */
  async tick(): Promise<void> {
    const { nodeOrder, timers } = this.options
    const [ids, nowMs] = [nodeOrder.peers(), timers.nowMs()]
    for (const [id, { startedMs }] of this.peers) {
      if (!ids.includes(id) || startedMs !== nodeOrder.getStartedMs(id)) this.peers.delete(id)
    }
    this.compareAtMs ??= nowMs + COMPARE_INTERVAL_MS
    const isComparisonDue = nowMs >= this.compareAtMs
    if (isComparisonDue) this.compareAtMs = nowMs + COMPARE_INTERVAL_MS
    const comparedId = isComparisonDue ? ids[this.compareIndex++ % ids.length] : undefined
    const reads = ids.map(async (id) => {
      const initialState = {
        startedMs: nodeOrder.getStartedMs(id),
        readsLeft: INITIAL_READS,
        failures: 0,
        dueMs: nowMs,
      }
      const peer: PeerSyncState = this.peers.get(id) ?? initialState
      this.peers.set(id, peer)
      const clearReading = () => void (peer.reading = undefined)
      if (peer.readsLeft > 0 && peer.failures < FAILURES_MAX && nowMs >= peer.dueMs) {
        peer.reading ??= this.catchUp(id, peer, nowMs).then(clearReading)
      }
      // Ignore a failed digest comparison. It is retried when the round-robin reaches this peer
      // again.
      if (id === comparedId)
        peer.reading ??= this.compare(id, peer).then(clearReading, clearReading)
      return peer.reading
    })
    await Promise.all(reads)
  }

  private async catchUp(nodeId: string, peer: PeerSyncState, nowMs: number): Promise<void> {
    try {
      await this.options.beforeRead?.(nodeId)
      await this.read(nodeId)
      peer.readsLeft -= 1
      peer.dueMs = nowMs + REREAD_DELAY_MS
    } catch {
      peer.failures += 1
      peer.dueMs = nowMs + RETRY_MS
    }
  }

  private async compare(nodeId: string, peer: PeerSyncState): Promise<void> {
    const remoteDigest = await this.options.calls.call(nodeId, this.digestCall, null)
    const localDigest = this.digest()
    const digests = `${localDigest} ${remoteDigest}`
    if (localDigest === remoteDigest || peer.digests === digests) return
    await this.read(nodeId)
    peer.digests = digests
  }

  private async read(nodeId: string): Promise<void> {
    const { calls, lists, keys = () => [''] } = this.options
    for (const key of keys()) {
      for (const { name, merge } of lists) {
        const items = await readList(calls, nodeId, defineListCall(name), key)
        merge(items ?? [], key)
      }
    }
  }

  private digest(): string {
    const ids = this.options.digest.getIds().toSorted()
    return createHash('sha256').update(ids.join()).digest('base64url')
  }
}
