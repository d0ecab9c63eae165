import type { RouteKey } from '../../cluster/route-key.ts'

/** Identifies a tunnel's listener. */
export interface ListenerName {
  readonly routeKey: RouteKey
  /** Empty for agents that announce no id. Those are identified by their endpoint alone. */
  readonly listenerId: string
}

/** Longer than a listener takes to reconnect after it is asked to. */
const EXPECTED_MS = 30_000

/**
 * The listeners that another worker of this node has asked to reconnect. They list this node in
 * `x-piko-avoid`, but must be accepted anyway.
 */
export class ExpectedListeners {
  /** When each entry expires, oldest first. */
  private readonly untilMs = new Map<string, number>()

  add(listeners: readonly ListenerName[], nowMs: number): void {
    for (const [name, untilMs] of this.untilMs) {
      if (untilMs > nowMs) break
      this.untilMs.delete(name)
    }
    for (const listener of listeners) {
      const name = textOf(listener)
      this.untilMs.delete(name)
      this.untilMs.set(name, nowMs + EXPECTED_MS)
    }
  }

  has(listener: ListenerName, nowMs: number): boolean {
    return (this.untilMs.get(textOf(listener)) ?? 0) > nowMs
  }
}

function textOf({ routeKey, listenerId }: ListenerName): string {
  return `${listenerId} ${routeKey}`
}
