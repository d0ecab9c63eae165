/**
 * A non-blocking semaphore that divides its slots fairly among clients. A client can acquire a slot
 * only while it holds fewer slots than remain free. So the first client can take at most half of
 * the slots, the next client at most half of the rest, and so on.
 */
export class FairSemaphore {
  private readonly slotsMax: number
  /** The number of slots in use per client. Clients without slots have no entry. */
  private readonly slotsByClient = new Map<string, number>()
  private usedSlots = 0

  constructor(slotsMax: number) {
    this.slotsMax = slotsMax
  }

  get isUnused(): boolean {
    return this.usedSlots === 0
  }

  /** Tries to acquire a slot. If it returns true, the caller must `release` the slot. */
  tryAcquire(client: string): boolean {
    const slotCount = this.slotsByClient.get(client) ?? 0
    if (slotCount >= this.slotsMax - this.usedSlots) return false
    this.slotsByClient.set(client, slotCount + 1)
    this.usedSlots += 1
    return true
  }

  release(client: string): void {
    const slotCount = (this.slotsByClient.get(client) ?? 0) - 1
    if (slotCount > 0) this.slotsByClient.set(client, slotCount)
    else this.slotsByClient.delete(client)
    this.usedSlots -= 1
  }
}
