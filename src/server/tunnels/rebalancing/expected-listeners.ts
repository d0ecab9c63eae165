import type { RouteKey } from '#core/routing-table/route-key.ts'

/** Identifies a tunnel's listener. */
export interface ListenerRef {
  readonly routeKey: RouteKey
  /**
   * The listener id. Empty for agents that announce none, which are identified by their endpoint
   * alone.
   */
  readonly listenerId: string
}

/** How long a listener is expected to reconnect. It must exceed the time that a reconnect takes. */
const EXPECTED_RECONNECT_TTL_MS = 30_000

/**
 * The listeners that another worker process of this node has asked to reconnect. They name this
 * node in `x-piko-avoid`, but must be accepted anyway so that they can reach a different worker.
 */
export class ExpectedListeners {
  /** When each entry expires, oldest first. */
  private readonly expiryByListener = new Map<string, number>()

  add(listeners: readonly ListenerRef[], nowMs: number): void {
    for (const [key, expiresAtMs] of this.expiryByListener) {
      if (expiresAtMs > nowMs) break
      this.expiryByListener.delete(key)
    }
    for (const listener of listeners) {
      const key = toKey(listener)
      this.expiryByListener.delete(key)
      this.expiryByListener.set(key, nowMs + EXPECTED_RECONNECT_TTL_MS)
    }
  }

  has(listener: ListenerRef, nowMs: number): boolean {
    return (this.expiryByListener.get(toKey(listener)) ?? 0) > nowMs
  }
}

function toKey({ routeKey, listenerId }: ListenerRef): string {
  return `${listenerId} ${routeKey}`
}
