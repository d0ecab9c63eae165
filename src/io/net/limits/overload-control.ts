import { OVERLOAD_WAIT_MS } from '#std/overload-queue.ts'
import { FLOOD_MS, LowPriorityScheduler } from '../loop/low-priority-scheduler.ts'

/**
 * How long requests go before new connections after the last one was shed. The dials that a spike
 * leaves behind would otherwise overload the node again.
 */
export const RECOVERY_MS = 30_000

/** While requests go first, a batch of client handshakes still runs this often. */
export const HANDSHAKE_INTERVAL_MS = OVERLOAD_WAIT_MS

/**
 * Divides a process's time between accepting connections and its queues of new work. Everything
 * that is not queued, such as pings, gossip and open streams, runs in every event-loop iteration.
 */
export class OverloadControl extends LowPriorityScheduler {
  /** Connects and disconnects agents. It yields longer, so that clients can overtake a fleet. */
  readonly agentWork = new LowPriorityScheduler(FLOOD_MS)
  /** Whether work that has waited too long may be refused (`limits.load_shedding`). */
  isSheddingEnabled = true
  /** Reports a connection or request that was lost to overload. */
  readonly onOverload: (address: string) => void
  private isPrimaryOverloaded = false
  private recoversAtMs = 0
  private hasPriorityRequests = false
  private handshakesDueAtMs = 0

  constructor(onOverload: (address: string) => void) {
    super()
    this.onOverload = onOverload
  }

  /**
   * Call for each shed request. Clients such as Go's dial whenever their streams are in use, so
   * handshakes that delay the established connections only cause more handshakes.
   */
  onRequestShed(): void {
    this.recoversAtMs = performance.now() + RECOVERY_MS
  }

  /** Like `schedule`, but a process that is recovering does not accept connections first. */
  readonly scheduleRequests = (runBatch: () => void): void => {
    if (performance.now() >= this.recoversAtMs) return this.schedule(runBatch)
    this.hasPriorityRequests = true
    setImmediate(() => {
      this.hasPriorityRequests = false
      runBatch()
    })
  }

  /** Like `schedule`, but the batch waits for the requests of a process that is recovering. */
  readonly scheduleHandshakes = (runBatch: () => void): void =>
    this.schedule(() => {
      const nowMs = performance.now()
      if (this.hasPriorityRequests && nowMs < this.handshakesDueAtMs)
        return this.scheduleHandshakes(runBatch)
      this.handshakesDueAtMs = nowMs + HANDSHAKE_INTERVAL_MS
      runBatch()
    })

  /** Whether connections wait long before they even reach this process. */
  override get isFlooded(): boolean {
    return this.isPrimaryOverloaded || super.isFlooded
  }

  override onAccepted(): void {
    super.onAccepted()
    this.agentWork.onAccepted()
  }

  override onHandoff(hasMore: boolean, isOverloaded = false): void {
    this.isPrimaryOverloaded = isOverloaded
    super.onHandoff(hasMore)
    this.agentWork.onHandoff(hasMore)
  }
}
