import type { Socket } from 'node:net'

/** The time that one client gets in a turn of the event loop. */
const CLIENT_TURN_MS = 1

/** Work beyond a turn is repaid in later ones, but no more: the process may have been suspended. */
const OWED_TURNS_MAX = 16

/**
 * One party's share of the event loop. A read may cost a thousand times more than another of its
 * size, and Node reads up to 2 MiB of each socket in a turn. So the work is timed, whatever it is.
 * Once the party has used its time, its further work waits for a later turn:
 *
 *     turn 1:  ████████ a ████████ │ b │ c │      a has worked for two turns
 *     turn 2:                      │ b │ c │
 *     turn 3:  ███ a ███           │ b │ c │
 *
 * This limits no rate. While nothing else waits, turns follow each other at once.
 */
export class TurnShare {
  readonly turnMs: number
  /** It is reduced only when it has reached `turnMs`, so that most turns need no callback. */
  private usedMs = 0
  private readonly line = new Set<() => void>()
  private isRenewalDue = false
  private isServing = false

  constructor(turnMs = CLIENT_TURN_MS) {
    this.turnMs = turnMs
  }

  /** Whether work has to `wait`. */
  get isSpent(): boolean {
    return this.usedMs >= this.turnMs || (this.line.size > 0 && !this.isServing)
  }

  /** Counts the work that began at `sinceMs`, on the clock of `performance.now()`. */
  worked(sinceMs: number): void {
    this.usedMs += performance.now() - sinceMs
    if (this.usedMs >= this.turnMs) this.renewSoon()
  }

  /** Calls `goOn` once in a later turn, in order, when the share is not spent. */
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
 * A listener for a socket's 'data' that calls `read` within a share. A chunk that has to wait goes
 * back into the socket. So it stays ahead of the socket's end, and reaches the next listener if
 * the socket changes hands meanwhile. While `isFree`, reads neither wait nor count.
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
