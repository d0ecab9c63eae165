import type { NodeOrder } from './node-order.ts'

/** A peer is read once more after so long: it sends news only when it knows this node, too. */
const AGAIN_MS = 5_000
const READS = 2

const RETRY_MS = 1_000

/** A peer that fails so often cannot respond. It is read when it comes back. */
const FAILURES_MAX = 30

interface Progress {
  readonly startedMs: number | undefined
  readsLeft: number
  failures: number
  dueMs: number
  reading: Promise<void> | undefined
}

/**
 * Decides when a node catches up with a peer: whenever it sees one that is new, has restarted or
 * was out of reach.
 *
 *     new ─▶ read ── 5 s ─▶ read        a read that fails is repeated
 */
export class PeerCatchUps {
  private readonly order: Pick<NodeOrder, 'peers' | 'startedMs'>
  private readonly catchUp: (nodeId: string) => Promise<void>
  private readonly byPeer = new Map<string, Progress>()

  constructor(order: PeerCatchUps['order'], catchUp: PeerCatchUps['catchUp']) {
    this.order = order
    this.catchUp = catchUp
  }

  /** Whether there is a peer whose first read has not ended. */
  get isBehind(): boolean {
    return this.order.peers().some((id) => {
      const { readsLeft = READS, failures = 0 } = this.byPeer.get(id) ?? {}
      return readsLeft === READS && failures === 0
    })
  }

  /** Begins the reads that are due. Resolves when all reads in flight have ended; never rejects. */
  async tick(nowMs: number): Promise<void> {
    const peers = new Set(this.order.peers())
    for (const [id, { startedMs }] of this.byPeer) {
      if (!peers.has(id) || startedMs !== this.order.startedMs(id)) this.byPeer.delete(id)
    }
    const reads = Array.from(peers, async (id) => {
      const progress = this.byPeer.get(id) ?? this.begin(id, nowMs)
      if (progress.readsLeft > 0 && progress.failures < FAILURES_MAX && nowMs >= progress.dueMs) {
        progress.reading ??= this.read(id, progress, nowMs).finally(() => {
          progress.reading = undefined
        })
      }
      return progress.reading
    })
    await Promise.all(reads)
  }

  private begin(id: string, nowMs: number): Progress {
    const startedMs = this.order.startedMs(id)
    const progress = { startedMs, readsLeft: READS, failures: 0, dueMs: nowMs, reading: undefined }
    this.byPeer.set(id, progress)
    return progress
  }

  private async read(id: string, progress: Progress, nowMs: number): Promise<void> {
    try {
      await this.catchUp(id)
      progress.readsLeft -= 1
      progress.dueMs = nowMs + AGAIN_MS
    } catch {
      progress.failures += 1
      progress.dueMs = nowMs + RETRY_MS
    }
  }
}
