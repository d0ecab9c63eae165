/**
 * A non-blocking semaphore that divides its slots fairly among clients. A client can acquire a slot
 * only if it has fewer slots than are still free. The first client can thus take at most half, the
 * second half of the remainder, and so on.
 */
export class FairShares {
  private readonly slotsMax: number
  /** The number of slots in use per client. Clients without slots have no entry. */
  private readonly held = new Map<string, number>()
  private total = 0

  constructor(slotsMax: number) {
    this.slotsMax = slotsMax
  }

  get isUnused(): boolean {
    return this.total === 0
  }

  /** Tries to acquire a slot. If it returns true, the caller must `release` the slot. */
  tryAcquire(client: string): boolean {
    const held = this.held.get(client) ?? 0
    if (held >= this.slotsMax - this.total) return false
    this.held.set(client, held + 1)
    this.total += 1
    return true
  }

  release(client: string): void {
    const held = (this.held.get(client) ?? 0) - 1
    if (held > 0) this.held.set(client, held)
    else this.held.delete(client)
    this.total -= 1
  }
}
