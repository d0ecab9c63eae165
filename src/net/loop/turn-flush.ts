/**
 * An object that gathers output during a turn of the event loop and writes it at the end of the
 * turn.
 */
export interface Flushable {
  flushTurn(): void
}

/**
 * Flushes all objects that gathered output in this turn, in one `setImmediate`: after all readable
 * sockets have been read, before the event loop waits.
 */
export class TurnFlush {
  private waiting: Flushable[] = []
  private readonly run = (): void => {
    const due = this.waiting
    this.waiting = []
    for (const flushable of due) flushable.flushTurn()
  }

  /** `flushable` must not be added again before it was flushed. */
  add(flushable: Flushable): void {
    if (this.waiting.push(flushable) === 1) setImmediate(this.run)
  }
}
