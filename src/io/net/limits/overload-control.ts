import { FLOOD_MS, LowPriorityScheduler } from '../loop/low-priority-scheduler.ts'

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

  constructor(onOverload: (address: string) => void) {
    super()
    this.onOverload = onOverload
  }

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
