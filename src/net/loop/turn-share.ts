import type { Socket } from 'node:net'

/** The CPU time that one client gets per event-loop iteration. */
const CLIENT_TURN_MS = 1

/**
 * Overuse is carried into at most this many later iterations, since the process may have been
 * suspended.
 */
const OWED_TURNS_MAX = 16

/**
 * One client's quota of event-loop time, for fairness. One read can cost a thousand times more than
 * another of the same size, and Node reads up to 2 MiB per socket per iteration, so work is
 * measured in time. Once the quota is used up, further work is deferred to a later iteration:
 *
 *     iteration 1:  ████████ a ████████ │ b │ c │      a has used two quotas
 *     iteration 2:                      │ b │ c │
 *     iteration 3:  ███ a ███           │ b │ c │
 *
 * This is not a rate limit: when nothing else is waiting, iterations follow each other immediately.
 */
export class TurnShare {
  readonly turnMs: number
  /** Reduced only after it reaches `quotaMs`, so that most iterations need no callback. */
  private usedMs = 0
  private readonly line = new Set<() => void>()
  private isRenewalDue = false
  private isServing = false

  constructor(turnMs = CLIENT_TURN_MS) {
    this.turnMs = turnMs
  }

  /** Whether new work must be deferred with `wait`. */
  get isSpent(): boolean {
    return this.usedMs >= this.turnMs || (this.line.size > 0 && !this.isServing)
  }

  /** Charges the time since `startMs`, a `performance.now()` timestamp, to the quota. */
  worked(sinceMs: number): void {
    this.usedMs += performance.now() - sinceMs
    if (this.usedMs >= this.turnMs) this.renewSoon()
  }

  /** Queues `resume` to run once, in FIFO order, in a later iteration that has quota left. */
  wait(goOn: () => void): void {
    this.line.add(goOn)
    this.renewSoon()
  }

  private renewSoon(): void {
    if (this.isRenewalDue) return
    this.isRenewalDue = true
    setImmediate(() => this.renew())
  }

  private renew(): void {
    const { line, turnMs } = this
    this.isRenewalDue = false
    this.usedMs = Math.min(Math.max(0, this.usedMs - turnMs), OWED_TURNS_MAX * turnMs)
    this.isServing = true
    for (const goOn of line) {
      if (this.usedMs >= turnMs) break
      line.delete(goOn)
      goOn()
    }
    this.isServing = false
    if (line.size > 0 || this.usedMs >= turnMs) this.renewSoon()
  }
}

/**
 * Returns a socket 'data' listener that calls `read` within a quota. A deferred chunk is unshifted
 * back into the socket, so it stays ahead of EOF and reaches the next listener if the socket is
 * handed over in the meantime. While `isExempt` returns true, reads are neither deferred nor
 * charged.
 */
export function inTurns(
  socket: Socket,
  share: TurnShare,
  read: (chunk: Buffer) => void,
  isFree?: () => boolean,
): (chunk: Buffer) => void {
  const goOn = (): void => {
    if (socket.destroyed || !socket.listeners('data').includes(listener)) return
    socket.resume()
    while (!socket.isPaused() && socket.read() !== null);
  }
  const listener = (chunk: Buffer): void => {
    if (isFree?.() === true) return read(chunk)
    if (share.isSpent) {
      socket.pause().unshift(chunk)
      return share.wait(goOn)
    }
    const sinceMs = performance.now()
    read(chunk)
    share.worked(sinceMs)
  }
  return listener
}
