import type { FlightLimit } from './flight-limit.ts'

/** A stream that waits for the link. */
export interface Sender {
  /** Sends one frame, and joins again if more is left. */
  takeTurn(): void
  /** The link carried nothing for too long. */
  stalled(): void
}

/**
 * Shares the link fairly among the streams that wait for it: one frame each, in turn.
 *
 *              ┌──────── wants more: to the back ─────────┐
 *              ▼                                          │
 *     join ─▶ [ stream ][ stream ][ stream ] ─ front ─▶ takeTurn ─▶ link
 *                                                   until it is full
 *
 * The link is full at the limit of bytes in flight, or when the transport takes no more. A stream
 * that finds no other one waiting, and the link free, may send at once.
 */
export class SendScheduler {
  readonly flight: FlightLimit
  private readonly line = new Set<Sender>()
  private readonly stallTimeoutMs: number
  private congested = false
  private isRunning = false
  /** The time at which the full transport last accepted bytes. */
  private movedMs = 0

  constructor(flight: FlightLimit, stallTimeoutMs: number) {
    this.flight = flight
    this.stallTimeoutMs = stallTimeoutMs
  }

  /** Whether the transport is full. */
  get isCongested(): boolean {
    return this.congested
  }

  /** Whether the link is full. */
  get isFull(): boolean {
    return this.congested || this.flight.isReached
  }

  /** Whether a stream must wait: the link is full, or others wait already. */
  get isBusy(): boolean {
    return this.isFull || this.line.size > 0
  }

  has(sender: Sender): boolean {
    return this.line.has(sender)
  }

  join(sender: Sender): void {
    this.line.add(sender)
  }

  leave(sender: Sender): void {
    this.line.delete(sender)
  }

  /** Reports whether the transport is full. A repeated `true` means that it accepted some bytes. */
  setCongested(congested: boolean, nowMs: number): void {
    this.congested = congested
    this.movedMs = nowMs
    if (!congested) this.run()
  }

  /** Reports a stall to the waiting streams. */
  tick(nowMs: number): void {
    const { congested, flight } = this
    const sinceMs = congested ? this.movedMs : flight.pings.awaitedSinceMs
    if (!this.isFull || nowMs - sinceMs < this.stallTimeoutMs) return
    for (const sender of this.line) sender.stalled()
  }

  /** Serves the waiting streams until the link is full. */
  run(): void {
    if (this.isRunning) return
    this.isRunning = true
    // A loop over a Set includes members that are added meanwhile, at its end.
    for (const sender of this.line) {
      if (this.isFull) break
      this.line.delete(sender)
      sender.takeTurn()
    }
    this.isRunning = false
  }
}
