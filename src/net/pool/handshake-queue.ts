/** Begins a dial. It calls `over` when its handshake has succeeded, failed or been cancelled. */
export type StartDial = (over: () => void) => void

/** The most dials that hold a place. One turn of the event loop may have to serve them all. */
export const HANDSHAKES_MAX = 2

/**
 * How long a dial holds its place at most. A service that is far away or silent still gets 200
 * dials a second, which is about what one core can complete.
 */
export const PLACE_MS = 10

/**
 * Spreads the TLS handshakes with one service over time. Each costs milliseconds of CPU, so a
 * thousand at once would stop the event loop for seconds. Clients take turns, so that a burst of
 * one client delays only its own requests. Every second place goes to the shortest line: with turns
 * alone, a burst from many addresses would leave a quiet client almost none.
 *
 *     a: ▢▢▢▢▢▢ ─┐
 *     b: ▢ ──────┴─ in turns ─▶ [ ▣ ▣ ] ── over, or PLACE_MS later ─▶ the place is free
 */
export class HandshakeQueue {
  /**
   * Waiting dials by client, in the order of their turns; no line is empty. Each dial belongs to a
   * request, so the limits on requests bound them.
   */
  private readonly lines = new Map<string, Set<StartDial>>()
  private isTurnOfShortest = false
  /** 0 while dials wait. */
  private freePlaces = HANDSHAKES_MAX

  /** Whether a dial would have to wait. */
  get isFull(): boolean {
    return this.freePlaces === 0
  }

  /** `start` may be called before this returns. The returned function withdraws it. */
  add(client: string, start: StartDial): () => void {
    if (this.isFull) {
      this.lines.set(client, (this.lines.get(client) ?? new Set<StartDial>()).add(start))
    } else {
      this.freePlaces -= 1
      this.begin(start)
    }
    return () => this.remove(client, start)
  }

  private remove(client: string, start: StartDial): void {
    const line = this.lines.get(client)
    if (line?.delete(start) === true && line.size === 0) this.lines.delete(client)
  }

  private begin(start: StartDial): void {
    let isOver = false
    const over = (): void => {
      if (isOver) return
      isOver = true
      clearTimeout(timer)
      // Not at once: when a client cancels all its requests, each would start the dial of the next.
      setImmediate(() => this.passPlace())
    }
    const timer = setTimeout(over, PLACE_MS)
    start(over)
  }

  private passPlace(): void {
    const next = this.takeNext()
    if (next === undefined) this.freePlaces += 1
    else this.begin(next)
  }

  private takeNext(): StartDial | undefined {
    let [chosen] = this.lines
    if (chosen === undefined) return undefined
    this.isTurnOfShortest = !this.isTurnOfShortest
    if (this.isTurnOfShortest) {
      for (const entry of this.lines) if (entry[1].size < chosen[1].size) chosen = entry
    }
    const [client, line] = chosen
    const [start] = line
    line.delete(start as StartDial)
    this.lines.delete(client)
    if (line.size > 0) this.lines.set(client, line)
    return start
  }
}
