import { createHash } from 'node:crypto'
import type { Timers } from '../../net/loop/timers.ts'
import { errorCode } from '../../std/errors.ts'
import { type Call, type Calls, type CallHandler, defineCall, handler, noBody } from './call.ts'
import type { NodeOrder } from './node-order.ts'
import { PeerFeed } from './peer-feed.ts'
import { defineListCall, listHandler, readList } from './peer-pages.ts'

/** A peer is read once more after so long: it sends news only when it knows this node, too. */
const AGAIN_MS = 5_000
const READS = 2

const RETRY_MS = 1_000

/** A peer that fails so often cannot respond. It is read when it comes back. */
const FAILURES_MAX = 30

const COMPARE_MS = 10_000

export interface PeerListsParts {
  readonly calls: Calls
  readonly order: Pick<NodeOrder, 'peers' | 'startedMs' | 'mayReturn'>
  readonly timers: Timers
}

/** Each `name` is that of a call. What other nodes send may be malformed. */
export interface PeerListsOptions extends PeerListsParts {
  readonly news: { readonly name: string; readonly received: (message: unknown) => void }
  /** `ids` returns what this node holds, in any order. */
  readonly digest: { readonly name: string; readonly ids: () => readonly string[] }
  /** They are read in this order. */
  readonly lists: readonly {
    readonly name: string
    /** Nodes of 0.2.0 do not know the call, and are read without it. */
    readonly isOptional?: boolean
    readonly items: (key: string) => Iterable<unknown> | undefined
    readonly merge: (items: readonly unknown[], key: string) => void
  }[]
  /** Each list exists once for each key; by default only once. */
  readonly keys?: () => Iterable<string>
  /** Runs before a peer is read that is new or back. If it rejects, the read has failed. */
  readonly met?: ((nodeId: string) => Promise<void>) | undefined
}

interface Peer {
  readonly startedMs: number | undefined
  readsLeft: number
  failures: number
  dueMs: number
  reading?: Promise<void> | undefined
  /** Both digests at the last comparison: full lists may stay different at their ends. */
  digests?: string
}

/**
 * Keeps bounded lists alike on all nodes: those of events and of webhooks (README.md).
 *
 *     news      goes to each peer at once, in order
 *     read      all lists of a peer that is new, has restarted or is back; again after 5 s
 *     compare   digests with the next peer every 10 s, and read it if they differ
 *
 * The comparison finds what a third node has told only some others before it died.
 */
export class PeerLists<Message> {
  readonly handlers: readonly CallHandler[]
  readonly news: PeerFeed<Message>
  private readonly options: PeerListsOptions
  private readonly digestCall: Call<null, string>
  private readonly peers = new Map<string, Peer>()
  private compareAtMs: number | undefined
  private turn = 0

  constructor(options: PeerListsOptions) {
    this.options = options
    this.news = new PeerFeed({ ...options, ...options.news })
    this.digestCall = defineCall({ name: options.digest.name, parse: noBody, merge: 'primary' })
    this.handlers = [
      this.news.handler,
      handler(this.digestCall, () => this.digest()),
      ...options.lists.map(({ name, items }) => listHandler(defineListCall(name), items)),
    ]
  }

  /** Whether there is a peer whose first read has not ended. */
  get isBehind(): boolean {
    return this.options.order.peers().some((id) => {
      const { readsLeft = READS, failures = 0 } = this.peers.get(id) ?? {}
      return readsLeft === READS && failures === 0
    })
  }

  /** Begins what is due. Resolves when all reads in flight have ended; never rejects. */
  async tick(): Promise<void> {
    const { order, timers } = this.options
    const [ids, nowMs] = [order.peers(), timers.nowMs()]
    for (const [id, { startedMs }] of this.peers) {
      if (!ids.includes(id) || startedMs !== order.startedMs(id)) this.peers.delete(id)
    }
    this.compareAtMs ??= nowMs + COMPARE_MS
    const isDue = nowMs >= this.compareAtMs
    if (isDue) this.compareAtMs = nowMs + COMPARE_MS
    const compared = isDue ? ids[this.turn++ % ids.length] : undefined
    const reads = ids.map(async (id) => {
      const fresh = { startedMs: order.startedMs(id), readsLeft: READS, failures: 0, dueMs: nowMs }
      const peer: Peer = this.peers.get(id) ?? fresh
      this.peers.set(id, peer)
      const ended = () => void (peer.reading = undefined)
      if (peer.readsLeft > 0 && peer.failures < FAILURES_MAX && nowMs >= peer.dueMs) {
        peer.reading ??= this.catchUp(id, peer, nowMs).then(ended)
      }
      // A peer that fails has its turn again.
      if (id === compared) peer.reading ??= this.compare(id, peer).then(ended, ended)
      return peer.reading
    })
    await Promise.all(reads)
  }

  private async catchUp(nodeId: string, peer: Peer, nowMs: number): Promise<void> {
    try {
      await this.options.met?.(nodeId)
      await this.read(nodeId)
      peer.readsLeft -= 1
      peer.dueMs = nowMs + AGAIN_MS
    } catch {
      peer.failures += 1
      peer.dueMs = nowMs + RETRY_MS
    }
  }

  private async compare(nodeId: string, peer: Peer): Promise<void> {
    const theirs = await this.options.calls.call(nodeId, this.digestCall, null)
    const own = this.digest()
    const digests = `${own} ${theirs}`
    if (own === theirs || peer.digests === digests) return
    await this.read(nodeId)
    peer.digests = digests
  }

  private async read(nodeId: string): Promise<void> {
    const { calls, lists, keys = () => [''] } = this.options
    for (const key of keys()) {
      for (const { name, isOptional = false, merge } of lists) {
        const items = await readList(calls, nodeId, defineListCall(name), key).catch(
          (error: unknown) => {
            if (!isOptional || errorCode(error) !== 'failed') throw error
          },
        )
        merge(items ?? [], key)
      }
    }
  }

  private digest(): string {
    const ids = this.options.digest.ids().toSorted()
    return createHash('sha256').update(ids.join()).digest('base64url')
  }
}
