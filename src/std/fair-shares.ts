/**
 * Shares a number of places among clients that cannot wait for one. A client gets a place only
 * while it holds fewer than are free: one client takes half of them at most, the next one half of
 * the rest, and so on.
 */
export class FairShares {
  private readonly placesMax: number
  /** By client; none is 0. */
  private readonly held = new Map<string, number>()
  private total = 0

  constructor(placesMax: number) {
    this.placesMax = placesMax
  }

  get isUnused(): boolean {
    return this.total === 0
  }

  /** Whether the client gets a place, which it then has to release. */
  take(client: string): boolean {
    const held = this.held.get(client) ?? 0
    if (held >= this.placesMax - this.total) return false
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
