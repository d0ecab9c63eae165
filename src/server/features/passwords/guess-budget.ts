/** The time that checks of wrong passwords may take for one client before it has to pause. */
export const SAVED_MS = 1_000
/** Beyond that, a client pauses ten times as long as each check took. */
const PAUSE_FACTOR = 10
/** A slower check counts as this, so that a user may mistype twice whatever the hash costs. */
const CHARGE_MAX_MS = SAVED_MS / 2

export const CLIENTS_MAX = 10_000

/**
 * Limits the time that each client's wrong passwords take on the thread that all clients share. A
 * client's token bucket is one number: the time at which it is full again.
 */
export class GuessBudget {
  /** By client, in the order of their last wrong password. */
  private readonly fullAtMs = new Map<string, number>()

  isSpent(client: string, nowMs: number): boolean {
    return (this.fullAtMs.get(client) ?? 0) - nowMs > SAVED_MS * PAUSE_FACTOR
  }

  /** A password of the client was wrong. */
  charge(client: string, checkMs: number, nowMs: number): void {
    const fromMs = Math.max(this.fullAtMs.get(client) ?? 0, nowMs)
    this.fullAtMs.delete(client)
    this.fullAtMs.set(client, fromMs + Math.min(checkMs, CHARGE_MAX_MS) * PAUSE_FACTOR)
    for (const [oldest, fullAtMs] of this.fullAtMs) {
      if (fullAtMs > nowMs && this.fullAtMs.size <= CLIENTS_MAX) return
      this.fullAtMs.delete(oldest)
    }
  }
}
