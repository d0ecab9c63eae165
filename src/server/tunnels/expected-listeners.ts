import type { RouteKey } from '../../cluster/route-key.ts'

/** Identifies a tunnel's listener. */
export interface ListenerRef {
  readonly routeKey: RouteKey
  /** Empty for agents that announce no id. Those are identified by their endpoint alone. */
  readonly listenerId: string
}

/** Longer than a listener takes to reconnect after it is asked to. */
const EXPECTED_TTL_MS = 30_000

/**
 * The listeners that another worker of this node has asked to reconnect. They list this node in
 * `x-piko-avoid`, but must be accepted anyway.
 */
export class ExpectedListeners {
  /** When each entry expires, oldest first. */
  private readonly expiresAtMs = new Map<string, number>()

  add(listeners: readonly ListenerRef[], nowMs: number): void {
    for (const [key, expiresAtMs] of this.expiresAtMs) {
      if (expiresAtMs > nowMs) break
      this.expiresAtMs.delete(key)
    }
    for (const listener of listeners) {
      const key = toKey(listener)
      this.expiresAtMs.delete(key)
      this.expiresAtMs.set(key, nowMs + EXPECTED_TTL_MS)
    }
  }

  has(listener: ListenerRef, nowMs: number): boolean {
    return (this.expiresAtMs.get(toKey(listener)) ?? 0) > nowMs
  }
}

function toKey({ routeKey, listenerId }: ListenerRef): string {
  return `${listenerId} ${routeKey}`
}
