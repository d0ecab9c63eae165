import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'

/** A listen backlog that has not been empty for this long is flooded. */
export const FLOOD_MS = 2_000

/** How long to wait for a connection that another process has announced. */
const HANDOFF_WAIT_MS = 20

/**
 * Runs batches of low-priority work, such as a fleet's handshakes, after new connections have been
 * accepted. Node accepts one connection per event-loop iteration, in order of arrival. If each
 * iteration also ran a batch, a client would wait for the handshakes of all agents ahead of it.
 *
 *     a burst of connections:  │a│a│a│a│a│a│a│a│ batch │ batch │ batch │
 *     a sustained flood:       │a│a│a│a│ batch │a│a│a│a│ batch │a│a│a│a│
 *
 * Yielding spends credit, which all other time earns back, so batches get half of the time.
 */
export class LowPriorityScheduler {
  private readonly batches: (() => void)[] = []
  private readonly creditMsMax: number
  private creditMs: number
  private lastRunMs = 0
  private isYielding = false
  private hasAccepted = false
  private handoffDeadlineMs = 0
  /** Since when every iteration has accepted a connection. */
  private acceptingSinceMs: number | undefined

  /** `creditMsMax` is the longest time that batches yield without a break. */
  constructor(creditMsMax = OVERLOAD_WAIT_MS) {
    this.creditMs = this.creditMsMax = creditMsMax
  }

  /** Whether connections have been arriving faster than the process can accept them. */
  get isFlooded(): boolean {
    const { lastRunMs, acceptingSinceMs = lastRunMs } = this
    return lastRunMs - acceptingSinceMs >= FLOOD_MS
  }

  /** Runs `runBatch` once, in a later iteration. */
  readonly schedule = (runBatch: () => void): void => {
    if (this.batches.push(runBatch) === 1) setImmediate(this.run)
  }

  /** Call for each accepted connection, since more may be waiting in the listen backlog. */
  onAccepted(): void {
    this.hasAccepted = true
  }

  /** Call for each connection from another process, which sends them one at a time. */
  onHandoff(hasMore: boolean): void {
    this.handoffDeadlineMs = hasMore ? performance.now() + HANDOFF_WAIT_MS : 0
  }

  private readonly run = (): void => {
    const nowMs = performance.now()
    if (nowMs - this.lastRunMs >= FLOOD_MS) this.acceptingSinceMs = undefined
    const creditMs = this.creditMs + (nowMs - this.lastRunMs) * (this.isYielding ? -1 : 1)
    this.creditMs = Math.max(-this.creditMsMax, Math.min(creditMs, this.creditMsMax))
    this.lastRunMs = nowMs
    const expectsHandoff = nowMs < this.handoffDeadlineMs
    const isAccepting = this.hasAccepted || expectsHandoff
    this.acceptingSinceMs = isAccepting ? (this.acceptingSinceMs ?? nowMs) : undefined
    this.isYielding = isAccepting && this.creditMs > 0
    this.hasAccepted = false
    if (!this.isYielding) for (const runBatch of this.batches.splice(0)) runBatch()
    else if (expectsHandoff) setTimeout(this.run, 1)
    else setImmediate(this.run)
  }
}
