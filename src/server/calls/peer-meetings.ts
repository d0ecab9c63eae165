import type { NodeOrder } from './node-order.ts'

/** A peer is read once more after so long: it sends news only when it knows this node, too. */
const AGAIN_MS = 5_000
const READS = 2

const RETRY_MS = 1_000

/** A peer that fails so often cannot respond. It is read when it is met again. */
const FAILURES_MAX = 30

interface Meeting {
  readonly startedMs: number | undefined
  readsLeft: number
  failures: number
  dueMs: number
  reading: Promise<void> | undefined
}

/**
 * Decides when a node catches up with a peer: whenever it meets one that is new, has restarted or
 * was out of reach.
 *
 *     met ─▶ read ── 5 s ─▶ read        a read that fails is repeated
 */
export class PeerMeetings {
  private readonly order: Pick<NodeOrder, 'peers' | 'startedMs'>
  private readonly catchUp: (nodeId: string) => Promise<void>
  private readonly meetings = new Map<string, Meeting>()

  constructor(order: PeerMeetings['order'], catchUp: PeerMeetings['catchUp']) {
    this.order = order
    this.catchUp = catchUp
  }

  /** Whether there is a peer whose first read has not ended. */
  get isBehind(): boolean {
    return this.order.peers().some((id) => {
      const { readsLeft = READS, failures = 0 } = this.meetings.get(id) ?? {}
      return readsLeft === READS && failures === 0
    })
  }

  /** Begins the reads that are due. Resolves when all reads in flight have ended; never rejects. */
  async tick(nowMs: number): Promise<void> {
    const peers = new Set(this.order.peers())
    for (const [id, { startedMs }] of this.meetings) {
      if (!peers.has(id) || startedMs !== this.order.startedMs(id)) this.meetings.delete(id)
    }
    const reads = Array.from(peers, async (id) => {
      const meeting = this.meetings.get(id) ?? this.meet(id, nowMs)
      if (meeting.readsLeft > 0 && meeting.failures < FAILURES_MAX && nowMs >= meeting.dueMs) {
        meeting.reading ??= this.read(id, meeting, nowMs).finally(() => {
          meeting.reading = undefined
        })
      }
      return meeting.reading
    })
    await Promise.all(reads)
  }

  private meet(id: string, nowMs: number): Meeting {
    const startedMs = this.order.startedMs(id)
    const meeting = { startedMs, readsLeft: READS, failures: 0, dueMs: nowMs, reading: undefined }
    this.meetings.set(id, meeting)
    return meeting
  }

  private async read(id: string, meeting: Meeting, nowMs: number): Promise<void> {
    try {
      await this.catchUp(id)
      meeting.readsLeft -= 1
      meeting.dueMs = nowMs + AGAIN_MS
    } catch {
      meeting.failures += 1
      meeting.dueMs = nowMs + RETRY_MS
    }
  }
}
