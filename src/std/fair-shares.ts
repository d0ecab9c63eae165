/**
 * A non-blocking semaphore that divides its slots fairly among clients. A client gets a slot only
 * while it holds fewer than remain free, so one client can take at most half, the next half of the
 * rest, and so on.
 */
export class FairShares {
  private readonly slotsMax: number
  /** The slots held by each client. Clients with none have no entry. */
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
